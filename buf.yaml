version: v2
modules:
  - path: proto
lint:
  use: [STANDARD, COMMENTS]
  # Two services and their messages are given by existing clients: names, numbers and packages must stay as they are.
  ignore_only:
    PACKAGE_VERSION_SUFFIX: [proto/com]
    SERVICE_SUFFIX: [proto/com, proto/lowkey]
    RPC_REQUEST_STANDARD_NAME: [proto/com, proto/lowkey]
    # TakeOver has the response of Acquire, so that clients treat both alike.
    RPC_RESPONSE_STANDARD_NAME: [proto/com, proto/lowkey, proto/lockmgr/v1/ticket.proto]
    RPC_REQUEST_RESPONSE_UNIQUE: [proto/com, proto/lowkey, proto/lockmgr/v1/lock.proto, proto/lockmgr/v1/ticket.proto]
breaking:
  use: [WIRE]
