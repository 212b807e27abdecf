"""`run_as_leader` and `share_partitions`, for both clients. The rules are S1 to S5 and P1 to P7 of PROTOCOL.md."""
