apiVersion: v2
name: quorate
description: A replicated monitoring system that replaces Prometheus and Alertmanager
type: application
version: 0.7.0
appVersion: "0.7.0"
# The pods count from 1, which is stable since this version.
kubeVersion: ">=1.31.0-0"
