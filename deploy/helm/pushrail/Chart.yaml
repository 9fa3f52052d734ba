apiVersion: v2
name: pushrail
description: Delivers your product's events to your customers' systems, at least once
type: application
version: 0.3.0
appVersion: 0.3.0
kubeVersion: ">=1.32.0-0"
annotations:
  artifacthub.io/license: Apache-2.0
