apiVersion: v2
name: angarium
description: A self-hosted mail server, as one node, a cluster of three, or any number of nodes over PostgreSQL
type: application
# A release replaces both with the version of the program.
version: 1.2.0
appVersion: 1.2.0
kubeVersion: ">=1.23.0-0"
