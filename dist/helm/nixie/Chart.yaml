apiVersion: v2
name: nixie
description: A durable message queue server that groups, explains and redrives dead letters
type: application
version: 0.11.0
appVersion: "0.11.0"
kubeVersion: ">=1.25.0-0"
