// Package contextkey has the key of a context that the packages lockmgr and lockmgrtest share.
package contextkey

// Lock is the key of the innermost lock. Its value is a *lockmgr.Lock, or a token from a test as a uint64.
type Lock struct{}
