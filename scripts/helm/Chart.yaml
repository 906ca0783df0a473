apiVersion: v2
name: kv
description: A replicated Redis that loses nothing
type: application
version: 0.3.0
kubeVersion: ">=1.25.0-0"
