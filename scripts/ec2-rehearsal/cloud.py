"""A mock of AWS: moto, which validates requests against Amazon's API models, plus faults seen in the real cloud.

Each instance's first requests to each service are throttled, and its first instance listing is empty. Logs every request.
Also mocks https://checkip.amazonaws.com. Usage: cloud.py ADDRESS FOLDER
FOLDER contains the certificate cloud.pem and its key cloud-key.pem.
"""

import collections
import io
import json
import re
import sys
import threading
from collections.abc import Iterable
from typing import Any

from moto.autoscaling.models import FakeAutoScalingGroup
from moto.autoscaling.responses import AutoScalingResponse
from moto.cloudformation.models import ChangeSet
from moto.cloudformation.responses import CloudFormationResponse
from moto.core.responses import ActionResult, EmptyResult
from moto.ec2.models.security_groups import SecurityGroup
from moto.elbv2.models import ELBv2Backend, FakeLoadBalancer
from moto.iam.responses import IamResponse
from moto.moto_server.werkzeug_app import DomainDispatcherApplication, create_backend_app
from moto.servicequotas.models import ServiceQuotasBackend
from moto.ssm.responses import SimpleSystemManagerResponse
from werkzeug.serving import WSGIRequestHandler, run_simple
from werkzeug.wrappers import Request, Response

# The AWS CLI's default number of attempts per request.
THROTTLED = 3

BUSY = Response("<Response><Errors><Error><Code>RequestLimitExceeded</Code></Error></Errors></Response>", 503)
NO_INSTANCES = Response(
    '<DescribeInstancesResponse xmlns="http://ec2.amazonaws.com/doc/2016-11-15/"><reservationSet/></DescribeInstancesResponse>',
    content_type="text/xml",
)

# Fill moto's gaps: these operations, the DNS names and listeners of network load balancers, and the outputs of stacks created
# from change sets.
AutoScalingResponse.complete_lifecycle_action = lambda self: EmptyResult()
SimpleSystemManagerResponse.start_session = lambda self: json.dumps({"SessionId": "1", "TokenValue": "1", "StreamUrl": "wss://1"})
ELBv2Backend._validate_port_and_protocol = lambda *_: None
IamResponse.simulate_principal_policy = lambda self: ActionResult({"EvaluationResults": []})
# CreateChangeSet does not fail on an empty change set.
CloudFormationResponse._validate_different_update = lambda *_: None
# The vCPU quota of a new account.
ServiceQuotasBackend.get_service_quota = lambda self, service_code, quota_code: {"QuotaCode": quota_code, "Value": 5.0}

create_load_balancer = ELBv2Backend.create_load_balancer


def create_network_load_balancer(self: ELBv2Backend, *args: Any, **more: Any) -> FakeLoadBalancer:
    balancer = create_load_balancer(self, *args, **more)
    balancer.dns_name = f"{balancer.name}-0123456789abcdef.elb.{self.region_name}.amazonaws.com"
    return balancer


def apply_change_set(changes: ChangeSet) -> None:
    stack = changes.stack
    resources = stack.resource_map
    # For unchanged parameters, moto passes the resolved values instead of the original inputs.
    kept = {name for name, value in changes.parameters.items() if value == resources.resolved_parameters.get(name)}
    given = {name: value for name, value in changes.parameters.items() if name not in kept}
    resources.update(
        changes.template_dict, given | {name: value for name, value in resources.input_parameters.items() if name in kept}
    )
    stack.template_dict = changes.template_dict
    stack.output_map = stack._create_output_map()


def update_group(_: type, original_resource: FakeAutoScalingGroup, **__: Any) -> FakeAutoScalingGroup:
    """Keeps the instances. AWS would replace them one at a time; here, the rehearsal script does."""
    original_resource.launch_template_version = "$Latest"
    return original_resource


replace_security_group = SecurityGroup.update_from_cloudformation_json


def update_security_group(_: type, original_resource: SecurityGroup, **more: Any) -> SecurityGroup:
    """Updates the rules but keeps the group ID."""
    updated = replace_security_group(original_resource=original_resource, **more)
    groups = updated.ec2_backend.groups[updated.vpc_id]
    groups[original_resource.id] = groups.pop(updated.id)
    updated.id = original_resource.id
    return updated


FakeAutoScalingGroup.update_from_cloudformation_json = classmethod(update_group)
SecurityGroup.update_from_cloudformation_json = classmethod(update_security_group)
ELBv2Backend.create_load_balancer = create_network_load_balancer
ChangeSet.apply = apply_change_set


class Cloud:
    def __init__(self, address: str) -> None:
        self.address = address
        self.moto = DomainDispatcherApplication(create_backend_app)
        self.calls: collections.Counter[tuple[str, str]] = collections.Counter()
        self.lock = threading.Lock()

    def __call__(self, environ: dict[str, Any], start_response: Any) -> Iterable[bytes]:
        request = Request(environ)
        scope = re.search(r"Credential=[^/]+/\d+/[^/]+/([^/]+)/", request.headers.get("Authorization", ""))
        service = scope[1] if scope else ""
        call = request.headers.get("X-Amz-Target", f"{request.method} {request.path}")
        if service != "s3":
            body = request.get_data()
            environ["wsgi.input"] = io.BytesIO(body)
            if action := re.search(rb"(?:^|&)Action=(\w+)", body):
                call = action[1].decode() + (" by filter" if b"&Filter.1" in body else "")
        fault = self.choose_fault(request.remote_addr or "", service, call)
        print(request.remote_addr, service, call, "failed" if fault else "answered", flush=True)
        answer: Iterable[bytes] = (fault or self.moto)(environ, start_response)
        return answer

    def choose_fault(self, caller: str, service: str, call: str) -> Response | None:
        if caller == self.address:
            return None
        with self.lock:
            self.calls[caller, service] += 1
            if self.calls[caller, service] <= THROTTLED:
                return BUSY
            self.calls[caller, call] += 1
            return NO_INSTANCES if call == "DescribeInstances by filter" and self.calls[caller, call] == 1 else None


class Quiet(WSGIRequestHandler):
    def log_request(self, *_: object) -> None:
        pass


def tell_address(environ: dict[str, Any], start_response: Any) -> Iterable[bytes]:
    answer: Iterable[bytes] = Response(f"{environ['REMOTE_ADDR']}\n")(environ, start_response)
    return answer


address, folder = sys.argv[1:]
threading.Thread(
    target=run_simple,
    args=(address, 443, tell_address),
    kwargs={"ssl_context": (f"{folder}/cloud.pem", f"{folder}/cloud-key.pem"), "request_handler": Quiet},
    daemon=True,
).start()
run_simple(address, 80, Cloud(address), threaded=True, request_handler=Quiet)
