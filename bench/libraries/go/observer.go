package main

import "lockmgr"

func init() {
	events := 0
	connectOptions["observer"] = []lockmgr.ConnectOption{lockmgr.Observer(func(lockmgr.Observation) { events++ })}
}
