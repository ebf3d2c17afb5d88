apiVersion: v2
name: cotal
description: Cotal's daemons on a three-node NATS cluster
type: application
version: 0.10.0
appVersion: 0.10.0
kubeVersion: ">=1.27.0-0"
