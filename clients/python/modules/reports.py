"""What a user is told about batches, lists and paused jobs."""

from __future__ import annotations

from typing import Any

from .messages import _count, _enumerate, _warn
from .names import _SHORTENED
from .public import Batch, Result, Sender


def _describe_sender(sender: Sender) -> str:
    if not sender.stopped:
        return f"{sender.client} is still sending {sender.source}."
    # The sources of files are paths.
    hint = "" if sender.source.startswith("enqueue") else ", with exclude for files that cannot be read"
    remedy = f"Repeat the same call or command to finish it{hint}, or accept the batch as it is with dismiss_senders."
    if " without a key (" in sender.source:
        remedy = "Repeat the call with the key of its error, or enqueue what is missing and then call dismiss_senders."
    return f"{sender.client} stopped sending {sender.source}. {remedy}"


def _describe_incomplete(batch: Batch) -> str:
    return " ".join([f"Batch {batch.name} is incomplete.", *(_describe_sender(each) for each in batch.senders if each.stopped)])


def _report_run(report: dict[str, Any], batch: str | None) -> None:
    """Says what a finished run has changed in its batch."""
    owner = f", client={report['client']!r}" if "client" in report else ""
    if "warning" in report:
        _warn(report["warning"])
    if owner:
        _warn(f"your address has changed. To get this run's results, call batch_results({batch!r}{owner}).")
    if jobs := report.get("superseded"):
        _warn(f"superseded {_count(jobs, 'job')} of earlier runs, which the batch no longer lists.")
    if jobs := report.get("supersededPending"):
        _warn(f"the cluster is still computing {_count(jobs, 'superseded job')}. "
              f"To stop that, call cancel_jobs(batch={batch!r}, state='superseded'{owner}).")
    if jobs := report.get("leftInOtherRun"):
        own = f"the {report['lastRun']['sent']}" if "lastRun" in report else "those"
        _warn(f"the batch still lists {_count(jobs, 'other job')} besides {own} of this run. "
              "To list only what this call sends, repeat it with replace=True.")


def _warn_of_content(page: dict[str, Any]) -> None:
    """Says what a list has besides its last run, and what it has dropped."""
    remedy = "For a list of one run, call enqueue_files with all its paths and replace=True."
    if run := page.get("lastRun"):
        _warn(f"the list has {_count(run['sent'] + run['others'], 'result')}: {run['sent']} from the last run, "
              f"and {_count(run['others'], 'other')}. {remedy}")
    elif page.get("mixed"):
        _warn(f"the list mixes several runs, so it may have files that have been deleted. {remedy}")
    if results := page.get("collected"):
        _warn(f"the list no longer has {_count(results, 'expired result')} that you pulled with earlier lists.")


def _warn_of_unlisted(answers: list[dict[str, Any]]) -> None:
    """Says which of the accepted jobs their batch does not list."""
    for warning in dict.fromkeys(answer["warning"] for answer in answers if "warning" in answer):
        _warn(f"job {_enumerate([answer['id'] for answer in answers if answer.get('warning') == warning])}: {warning}")


def _warn_of_names(results: list[Result]) -> None:
    first: dict[str, str] = {}
    changed = {each.name: None for each in results if each.name and first.setdefault(each.name, each.result) != each.result}
    if changed:
        _warn(f"different results have the same name, as if a file had changed: {_enumerate(list(changed))}.")
    if shortened := [name for name in first if name.startswith(_SHORTENED)]:
        _warn(f"{_count(len(shortened), 'name')} had to be shortened: {_enumerate(shortened)}.")


def _warn_of_pause(subject: str) -> None:
    _warn(f"{subject} is paused. Waiting until it is resumed.")
