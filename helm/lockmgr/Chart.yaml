apiVersion: v2
name: lockmgr
description: One region of lockmgr, a distributed lock service with leases and fencing tokens
type: application
version: 0.14.0
appVersion: 0.14.0
keywords: [lock, lease, fencing, raft]
