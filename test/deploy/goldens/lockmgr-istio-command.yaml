---
# Source: lockmgr-istio/templates/authorizationpolicy.yaml
# Only nodes may use the port for traffic between nodes.
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata:
  name: lockmgr-us-east
  namespace: lockmgr-us-east
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: lockmgr
      app.kubernetes.io/instance: lockmgr-us-east
  action: DENY
  rules:
    - from:
        - source:
            notPrincipals: ["*/ns/lockmgr-us-east/sa/lockmgr-us-east","*/ns/lockmgr-us-west/sa/lockmgr-us-west"]
      to:
        - operation:
            ports: ["9091"]
---
# Source: lockmgr-istio/templates/authorizationpolicy.yaml
# Only nodes may use the port for traffic between nodes.
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata:
  name: lockmgr-us-west
  namespace: lockmgr-us-west
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: lockmgr
      app.kubernetes.io/instance: lockmgr-us-west
  action: DENY
  rules:
    - from:
        - source:
            notPrincipals: ["*/ns/lockmgr-us-east/sa/lockmgr-us-east","*/ns/lockmgr-us-west/sa/lockmgr-us-west"]
      to:
        - operation:
            ports: ["9091"]
---
# Source: lockmgr-istio/templates/destinationrule.yaml
# Traffic from clients to a region: connection pools and outlier detection.
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata:
  name: lockmgr-us-east
  namespace: lockmgr-us-east
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  host: lockmgr-us-east.lockmgr-us-east.svc.cluster.local
  trafficPolicy:
    tls:
      mode: ISTIO_MUTUAL
    loadBalancer:
      simple: LEAST_REQUEST
    connectionPool:
      http:
        http1MaxPendingRequests: 4096
        http2MaxRequests: 1000000
        idleTimeout: 60s
        maxRequestsPerConnection: 0
        maxRetries: 128
      tcp:
        connectTimeout: 2s
        maxConnections: 20000
        tcpKeepalive:
          interval: 15s
          probes: 3
          time: 60s
    outlierDetection:
      baseEjectionTime: 15s
      consecutive5xxErrors: 0
      consecutiveGatewayErrors: 0
      consecutiveLocalOriginFailures: 3
      interval: 5s
      maxEjectionPercent: 34
      minHealthPercent: 0
      splitExternalLocalOriginErrors: true
---
# Source: lockmgr-istio/templates/destinationrule.yaml
# Traffic between nodes: only mutual TLS. Nodes detect unreachable peers themselves. The ports for clients have the
# pools of the rule above, because the sidecar of a node may take either rule for its incoming calls.
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata:
  name: lockmgr-us-east-headless
  namespace: lockmgr-us-east
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  host: lockmgr-us-east-headless.lockmgr-us-east.svc.cluster.local
  trafficPolicy:
    tls:
      mode: ISTIO_MUTUAL
    connectionPool:
      tcp:
        connectTimeout: 2s
    portLevelSettings:
      - port: { number: 9090 }
        tls:
          mode: ISTIO_MUTUAL
        connectionPool:
          http:
            http1MaxPendingRequests: 4096
            http2MaxRequests: 1000000
            idleTimeout: 60s
            maxRequestsPerConnection: 0
            maxRetries: 128
          tcp:
            connectTimeout: 2s
            maxConnections: 20000
            tcpKeepalive:
              interval: 15s
              probes: 3
              time: 60s
      - port: { number: 8080 }
        tls:
          mode: ISTIO_MUTUAL
        connectionPool:
          http:
            http1MaxPendingRequests: 4096
            http2MaxRequests: 1000000
            idleTimeout: 60s
            maxRequestsPerConnection: 0
            maxRetries: 128
          tcp:
            connectTimeout: 2s
            maxConnections: 20000
            tcpKeepalive:
              interval: 15s
              probes: 3
              time: 60s
---
# Source: lockmgr-istio/templates/destinationrule.yaml
# Traffic from clients to a region: connection pools and outlier detection.
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata:
  name: lockmgr-us-west
  namespace: lockmgr-us-west
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  host: lockmgr-us-west.lockmgr-us-west.svc.cluster.local
  trafficPolicy:
    tls:
      mode: ISTIO_MUTUAL
    loadBalancer:
      simple: LEAST_REQUEST
    connectionPool:
      http:
        http1MaxPendingRequests: 4096
        http2MaxRequests: 1000000
        idleTimeout: 60s
        maxRequestsPerConnection: 0
        maxRetries: 128
      tcp:
        connectTimeout: 2s
        maxConnections: 20000
        tcpKeepalive:
          interval: 15s
          probes: 3
          time: 60s
    outlierDetection:
      baseEjectionTime: 15s
      consecutive5xxErrors: 0
      consecutiveGatewayErrors: 0
      consecutiveLocalOriginFailures: 3
      interval: 5s
      maxEjectionPercent: 34
      minHealthPercent: 0
      splitExternalLocalOriginErrors: true
---
# Source: lockmgr-istio/templates/destinationrule.yaml
# Traffic between nodes: only mutual TLS. Nodes detect unreachable peers themselves. The ports for clients have the
# pools of the rule above, because the sidecar of a node may take either rule for its incoming calls.
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata:
  name: lockmgr-us-west-headless
  namespace: lockmgr-us-west
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  host: lockmgr-us-west-headless.lockmgr-us-west.svc.cluster.local
  trafficPolicy:
    tls:
      mode: ISTIO_MUTUAL
    connectionPool:
      tcp:
        connectTimeout: 2s
    portLevelSettings:
      - port: { number: 9090 }
        tls:
          mode: ISTIO_MUTUAL
        connectionPool:
          http:
            http1MaxPendingRequests: 4096
            http2MaxRequests: 1000000
            idleTimeout: 60s
            maxRequestsPerConnection: 0
            maxRetries: 128
          tcp:
            connectTimeout: 2s
            maxConnections: 20000
            tcpKeepalive:
              interval: 15s
              probes: 3
              time: 60s
      - port: { number: 8080 }
        tls:
          mode: ISTIO_MUTUAL
        connectionPool:
          http:
            http1MaxPendingRequests: 4096
            http2MaxRequests: 1000000
            idleTimeout: 60s
            maxRequestsPerConnection: 0
            maxRetries: 128
          tcp:
            connectTimeout: 2s
            maxConnections: 20000
            tcpKeepalive:
              interval: 15s
              probes: 3
              time: 60s
---
# Source: lockmgr-istio/templates/envoyfilter.yaml
# A node has limits per connection, and Envoy would put the gRPC calls of all clients on a few. So gateways and the
# sidecars of clients get a pool for each connection of a client. No DestinationRule can express this.
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata:
  name: lockmgr-istio-outbound
  namespace: istio-system
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  configPatches:
    - applyTo: CLUSTER
      match:
        context: ANY
        cluster: {"portNumber":9090,"service":"lockmgr-us-east.lockmgr-us-east.svc.cluster.local"}
      patch:
        operation: MERGE
        value:
          connection_pool_per_downstream_connection: true
          typed_extension_protocol_options:
            envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
              "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
              common_http_protocol_options: {"idle_timeout":"60s"}
              explicit_http_config:
                http2_protocol_options:
                  max_concurrent_streams: 65536
                  connection_keepalive: { interval: 10s, timeout: 10s }
    - applyTo: CLUSTER
      match:
        context: ANY
        cluster: {"portNumber":9090,"service":"lockmgr-us-east-headless.lockmgr-us-east.svc.cluster.local"}
      patch:
        operation: MERGE
        value:
          connection_pool_per_downstream_connection: true
          typed_extension_protocol_options:
            envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
              "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
              common_http_protocol_options: {"idle_timeout":"60s"}
              explicit_http_config:
                http2_protocol_options:
                  max_concurrent_streams: 65536
                  connection_keepalive: { interval: 10s, timeout: 10s }
    - applyTo: CLUSTER
      match:
        context: ANY
        cluster: {"portNumber":9090,"service":"lockmgr-us-west.lockmgr-us-west.svc.cluster.local"}
      patch:
        operation: MERGE
        value:
          connection_pool_per_downstream_connection: true
          typed_extension_protocol_options:
            envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
              "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
              common_http_protocol_options: {"idle_timeout":"60s"}
              explicit_http_config:
                http2_protocol_options:
                  max_concurrent_streams: 65536
                  connection_keepalive: { interval: 10s, timeout: 10s }
    - applyTo: CLUSTER
      match:
        context: ANY
        cluster: {"portNumber":9090,"service":"lockmgr-us-west-headless.lockmgr-us-west.svc.cluster.local"}
      patch:
        operation: MERGE
        value:
          connection_pool_per_downstream_connection: true
          typed_extension_protocol_options:
            envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
              "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
              common_http_protocol_options: {"idle_timeout":"60s"}
              explicit_http_config:
                http2_protocol_options:
                  max_concurrent_streams: 65536
                  connection_keepalive: { interval: 10s, timeout: 10s }
    - applyTo: NETWORK_FILTER
      match:
        context: SIDECAR_OUTBOUND
        listener: {"filterChain":{"filter":{"name":"envoy.filters.network.http_connection_manager"}},"portNumber":9090}
      patch:
        operation: MERGE
        value:
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
            http2_protocol_options: { max_concurrent_streams: 65536 }
    - applyTo: NETWORK_FILTER
      match:
        context: SIDECAR_OUTBOUND
        listener: {"filterChain":{"filter":{"name":"envoy.filters.network.http_connection_manager"}},"portNumber":80}
      patch:
        operation: MERGE
        value:
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
            http2_protocol_options: { max_concurrent_streams: 65536 }
    # Istio makes the deadline of a call a timeout of its route, which ends with UNAVAILABLE and counts against the
    # node. As the duration of the stream, it does neither. 0s means that the mesh adds no limit.
    - applyTo: HTTP_ROUTE
      match:
        context: ANY
        routeConfiguration: { vhost: { route: { name: lockmgr-grpc } } }
      patch:
        operation: MERGE
        value:
          route:
            max_stream_duration: { max_stream_duration: 0s, grpc_timeout_header_max: 0s }
---
# Source: lockmgr-istio/templates/envoyfilter.yaml
# The port of a gateway's pod is not known here, so only TLS can restrict this filter to the host.
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata:
  name: lockmgr-istio-gateway
  namespace: istio-system
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  workloadSelector:
    labels:
      istio: ingressgateway
  configPatches:
    - applyTo: NETWORK_FILTER
      match:
        context: GATEWAY
        listener: {"filterChain":{"filter":{"name":"envoy.filters.network.http_connection_manager"}}}
      patch:
        operation: MERGE
        value:
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
            http2_protocol_options: { max_concurrent_streams: 65536 }
---
# Source: lockmgr-istio/templates/envoyfilter.yaml
# The sidecar of a node would join these connections again.
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata:
  name: lockmgr-us-east-inbound
  namespace: lockmgr-us-east
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  workloadSelector:
    labels:
      app.kubernetes.io/name: lockmgr
      app.kubernetes.io/instance: lockmgr-us-east
  configPatches:
    - applyTo: CLUSTER
      match:
        context: SIDECAR_INBOUND
        cluster: {"portNumber":9090}
      patch:
        operation: MERGE
        value:
          connection_pool_per_downstream_connection: true
          typed_extension_protocol_options:
            envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
              "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
              common_http_protocol_options: {"idle_timeout":"60s"}
              explicit_http_config:
                http2_protocol_options:
                  max_concurrent_streams: 65536
                  connection_keepalive: { interval: 10s, timeout: 10s }
    - applyTo: NETWORK_FILTER
      match:
        context: SIDECAR_INBOUND
        listener: {"filterChain":{"filter":{"name":"envoy.filters.network.http_connection_manager"}},"portNumber":9090}
      patch:
        operation: MERGE
        value:
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
            http2_protocol_options: { max_concurrent_streams: 65536 }
---
# Source: lockmgr-istio/templates/envoyfilter.yaml
# The sidecar of a node would join these connections again.
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata:
  name: lockmgr-us-west-inbound
  namespace: lockmgr-us-west
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  workloadSelector:
    labels:
      app.kubernetes.io/name: lockmgr
      app.kubernetes.io/instance: lockmgr-us-west
  configPatches:
    - applyTo: CLUSTER
      match:
        context: SIDECAR_INBOUND
        cluster: {"portNumber":9090}
      patch:
        operation: MERGE
        value:
          connection_pool_per_downstream_connection: true
          typed_extension_protocol_options:
            envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
              "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
              common_http_protocol_options: {"idle_timeout":"60s"}
              explicit_http_config:
                http2_protocol_options:
                  max_concurrent_streams: 65536
                  connection_keepalive: { interval: 10s, timeout: 10s }
    - applyTo: NETWORK_FILTER
      match:
        context: SIDECAR_INBOUND
        listener: {"filterChain":{"filter":{"name":"envoy.filters.network.http_connection_manager"}},"portNumber":9090}
      patch:
        operation: MERGE
        value:
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
            http2_protocol_options: { max_concurrent_streams: 65536 }
---
# Source: lockmgr-istio/templates/gateway.yaml
apiVersion: networking.istio.io/v1
kind: Gateway
metadata:
  name: lockmgr-istio
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  selector:
    istio: ingressgateway
  servers:
    - port:
        number: 80
        name: http2-grpc
        protocol: HTTP2
      hosts: ["locks.example.com","us-east.locks.example.com","us-west.locks.example.com"]
---
# Source: lockmgr-istio/templates/peerauthentication.yaml
# The nodes accept only mutual TLS.
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata:
  name: lockmgr-us-east
  namespace: lockmgr-us-east
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: lockmgr
      app.kubernetes.io/instance: lockmgr-us-east
  mtls:
    mode: STRICT
---
# Source: lockmgr-istio/templates/peerauthentication.yaml
# The nodes accept only mutual TLS.
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata:
  name: lockmgr-us-west
  namespace: lockmgr-us-west
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: lockmgr
      app.kubernetes.io/instance: lockmgr-us-west
  mtls:
    mode: STRICT
---
# Source: lockmgr-istio/templates/serviceentry.yaml
# Sidecars apply the routes of an unregistered host only on port 80, and those of a registered one only on its ports.
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata:
  name: lockmgr-istio
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  hosts: ["locks.example.com"]
  location: MESH_INTERNAL
  # The routes choose the destination. Istio gives the name no address, so it still leads to the gateway on other ports.
  resolution: NONE
  ports:
    - { name: grpc, number: 9090, protocol: GRPC }
    - { name: http, number: 8080, protocol: HTTP }
    - { name: http-default, number: 80, protocol: HTTP }
---
# Source: lockmgr-istio/templates/virtualservice.yaml
# One host name for all regions. A header selects the region.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata:
  name: lockmgr-istio
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  hosts: ["locks.example.com"]
  gateways:
    - lockmgr-istio
    - mesh
  http:
    - name: lockmgr-grpc
      match:
        - headers: {"content-type":{"prefix":"application/grpc"},"x-region":{"exact":"us-east"}}
      route:
        - destination:
            host: lockmgr-us-east.lockmgr-us-east.svc.cluster.local
            port: { number: 9090 }
      retries:
        attempts: 3
        retryOn: connect-failure,refused-stream
    - name: us-east-json
      match:
        - headers: {"x-region":{"exact":"us-east"}}
      route:
        - destination:
            host: lockmgr-us-east.lockmgr-us-east.svc.cluster.local
            port: { number: 8080 }
      retries:
        attempts: 3
        retryOn: connect-failure,refused-stream
    - name: lockmgr-grpc
      match:
        - headers: {"content-type":{"prefix":"application/grpc"},"x-region":{"exact":"us-west"}}
      route:
        - destination:
            host: lockmgr-us-west.lockmgr-us-west.svc.cluster.local
            port: { number: 9090 }
      retries:
        attempts: 3
        retryOn: connect-failure,refused-stream
    - name: us-west-json
      match:
        - headers: {"x-region":{"exact":"us-west"}}
      route:
        - destination:
            host: lockmgr-us-west.lockmgr-us-west.svc.cluster.local
            port: { number: 8080 }
      retries:
        attempts: 3
        retryOn: connect-failure,refused-stream
    - name: lockmgr-grpc
      match:
        - headers: {"content-type":{"prefix":"application/grpc"}}
      route:
        - destination:
            host: lockmgr-us-east.lockmgr-us-east.svc.cluster.local
            port: { number: 9090 }
      retries:
        attempts: 3
        retryOn: connect-failure,refused-stream
    - name: default-json
      route:
        - destination:
            host: lockmgr-us-east.lockmgr-us-east.svc.cluster.local
            port: { number: 8080 }
      retries:
        attempts: 3
        retryOn: connect-failure,refused-stream
---
# Source: lockmgr-istio/templates/virtualservice.yaml
# The host name of one region at the gateway, for clients that cannot send the header.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata:
  name: lockmgr-istio-gateway-us-east
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  hosts: ["us-east.locks.example.com"]
  gateways: ["lockmgr-istio"]
  http:
    - name: lockmgr-grpc
      match:
        - headers: {"content-type":{"prefix":"application/grpc"}}
      route:
        - destination:
            host: lockmgr-us-east.lockmgr-us-east.svc.cluster.local
            port: { number: 9090 }
      retries:
        attempts: 3
        retryOn: connect-failure,refused-stream
    - name: json
      route:
        - destination:
            host: lockmgr-us-east.lockmgr-us-east.svc.cluster.local
            port: { number: 8080 }
      retries:
        attempts: 3
        retryOn: connect-failure,refused-stream
---
# Source: lockmgr-istio/templates/virtualservice.yaml
# Calls inside the mesh to the service of a region, with the same retries. The default retries of the mesh are not safe.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata:
  name: lockmgr-us-east
  namespace: lockmgr-us-east
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  hosts: [lockmgr-us-east.lockmgr-us-east.svc.cluster.local]
  http:
    - name: lockmgr-grpc
      match:
        - port: 9090
      route:
        - destination:
            host: lockmgr-us-east.lockmgr-us-east.svc.cluster.local
            port: { number: 9090 }
      retries:
        attempts: 3
        retryOn: connect-failure,refused-stream
    - name: json
      match:
        - port: 8080
      route:
        - destination:
            host: lockmgr-us-east.lockmgr-us-east.svc.cluster.local
            port: { number: 8080 }
      retries:
        attempts: 3
        retryOn: connect-failure,refused-stream
---
# Source: lockmgr-istio/templates/virtualservice.yaml
# The host name of one region at the gateway, for clients that cannot send the header.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata:
  name: lockmgr-istio-gateway-us-west
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  hosts: ["us-west.locks.example.com"]
  gateways: ["lockmgr-istio"]
  http:
    - name: lockmgr-grpc
      match:
        - headers: {"content-type":{"prefix":"application/grpc"}}
      route:
        - destination:
            host: lockmgr-us-west.lockmgr-us-west.svc.cluster.local
            port: { number: 9090 }
      retries:
        attempts: 3
        retryOn: connect-failure,refused-stream
    - name: json
      route:
        - destination:
            host: lockmgr-us-west.lockmgr-us-west.svc.cluster.local
            port: { number: 8080 }
      retries:
        attempts: 3
        retryOn: connect-failure,refused-stream
---
# Source: lockmgr-istio/templates/virtualservice.yaml
# Calls inside the mesh to the service of a region, with the same retries. The default retries of the mesh are not safe.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata:
  name: lockmgr-us-west
  namespace: lockmgr-us-west
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  hosts: [lockmgr-us-west.lockmgr-us-west.svc.cluster.local]
  http:
    - name: lockmgr-grpc
      match:
        - port: 9090
      route:
        - destination:
            host: lockmgr-us-west.lockmgr-us-west.svc.cluster.local
            port: { number: 9090 }
      retries:
        attempts: 3
        retryOn: connect-failure,refused-stream
    - name: json
      match:
        - port: 8080
      route:
        - destination:
            host: lockmgr-us-west.lockmgr-us-west.svc.cluster.local
            port: { number: 8080 }
      retries:
        attempts: 3
        retryOn: connect-failure,refused-stream
---
# Source: lockmgr-istio/templates/virtualservice.yaml
# Calls to a single node by its name: no retries and no timeouts. Traffic between nodes, on port 9091 of the same
# service, is plain TCP for the mesh and has neither.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata:
  name: lockmgr-us-east-headless
  namespace: lockmgr-us-east
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  hosts: [lockmgr-us-east-headless.lockmgr-us-east.svc.cluster.local]
  http:
    - name: json
      match:
        - port: 8080
      route:
        - destination:
            host: lockmgr-us-east-headless.lockmgr-us-east.svc.cluster.local
            port: { number: 8080 }
      retries: { attempts: 0 }
    - name: lockmgr-grpc
      match:
        - port: 9090
      route:
        - destination:
            host: lockmgr-us-east-headless.lockmgr-us-east.svc.cluster.local
            port: { number: 9090 }
      retries: { attempts: 0 }
---
# Source: lockmgr-istio/templates/virtualservice.yaml
# Calls to a single node by its name: no retries and no timeouts. Traffic between nodes, on port 9091 of the same
# service, is plain TCP for the mesh and has neither.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata:
  name: lockmgr-us-west-headless
  namespace: lockmgr-us-west
  labels:
    helm.sh/chart: lockmgr-istio-0.14.0
    app.kubernetes.io/name: lockmgr-istio
    app.kubernetes.io/instance: lockmgr-istio
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  hosts: [lockmgr-us-west-headless.lockmgr-us-west.svc.cluster.local]
  http:
    - name: json
      match:
        - port: 8080
      route:
        - destination:
            host: lockmgr-us-west-headless.lockmgr-us-west.svc.cluster.local
            port: { number: 8080 }
      retries: { attempts: 0 }
    - name: lockmgr-grpc
      match:
        - port: 9090
      route:
        - destination:
            host: lockmgr-us-west-headless.lockmgr-us-west.svc.cluster.local
            port: { number: 9090 }
      retries: { attempts: 0 }
