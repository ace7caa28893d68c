apiVersion: v2
name: doozer
description: A Doozer cluster of three or five durable nodes, with etcd's API as an option
home: https://github.com/ha/doozer/blob/main/doc/kubernetes.md
keywords: [doozer, etcd, coordination]
kubeVersion: ">=1.21.0-0"
version: "1.1.0"
