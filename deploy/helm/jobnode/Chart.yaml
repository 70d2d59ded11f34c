apiVersion: v2
name: jobnode
description: A distributed job queue for iterated SHA-512 and SHA-256
type: application
version: 0.36.0
appVersion: "0.36.0"
# For the preStop sleep action, since the image has no shell.
kubeVersion: ">=1.30.0-0"
