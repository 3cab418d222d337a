apiVersion: v2
name: pervade
description: One member of a Pervade network, with its validator, second node, gateway and sinks
version: 0.4.0
# ReadWriteOncePod is stable from this version.
kubeVersion: ">=1.29.0-0"
