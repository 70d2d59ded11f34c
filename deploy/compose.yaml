# Three nodes in containers on one machine, to try out a cluster:
#     make dist && docker load <artifacts/dist/jobnode-image-amd64.tar.gz && docker compose -f deploy/compose.yaml up
# The APIs are at 127.0.0.1:5000, :5010 and :5020. Cluster traffic stays on a private network, so it needs no TLS.
name: jobnode

x-node: &node
  image: jobnode
  restart: on-failure
  stop_grace_period: 20s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-settings: &settings
  JOBNODE_PEERS: a,b,c
  JOBNODE_INSECURE: "true"

services:
  a:
    <<: *node
    environment: {<<: *settings, JOBNODE_ADVERTISE: a}
    ports: ["127.0.0.1:5000:5000"]
    volumes: ["a:/data", "a-state:/var/lib/jobnode-state"]
  b:
    <<: *node
    environment: {<<: *settings, JOBNODE_ADVERTISE: b}
    ports: ["127.0.0.1:5010:5000"]
    volumes: ["b:/data", "b-state:/var/lib/jobnode-state"]
  c:
    <<: *node
    environment: {<<: *settings, JOBNODE_ADVERTISE: c}
    ports: ["127.0.0.1:5020:5000"]
    volumes: ["c:/data", "c-state:/var/lib/jobnode-state"]

# A node whose /data is emptied saves its jobs to its state volume.
volumes: {a: , b: , c: , a-state: , b-state: , c-state: }
