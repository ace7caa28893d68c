apiVersion: v2
name: doozer
description: A Doozer cluster of three or five durable nodes, with etcd's API as an option
keywords: [doozer, etcd, coordination]
kubeVersion: ">=1.21.0-0"
version: "1.12.0"
