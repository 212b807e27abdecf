apiVersion: v2
name: lockmgr-istio
description: "Istio rules for the regions of lockmgr: one address, strict mutual TLS and safe retries"
type: application
version: 0.14.0
appVersion: 0.14.0
keywords: [lock, istio, grpc]
