// When thousands of clients reconnect after a restart or a failover, a node runs much cold code a few thousand times.
// That is just enough for TurboFan, V8's most expensive compiler. It then takes the CPU time that the clients need.
//
// So TurboFan waits for ten times as many calls. Hot code is still optimized, after a longer warm-up. Meanwhile it
// relies on the cheaper compiler Maglev.

export const compilerFlag = "--invocation-count-for-turbofan=30000";
