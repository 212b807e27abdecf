package main

import (
	"context"

	"google.golang.org/grpc"

	native "lockmgr.test/interop/gen/lockmgr/v1"
)

// nativeRules shows that generated stubs work with the native interface. The client in clients/go is tested in depth.
func nativeRules(ctx context.Context, lock string, here, there *grpc.ClientConn) {
	lease, err := native.NewLockServiceClient(here).OpenLease(ctx, &native.OpenLeaseRequest{Owner: "go-native", TtlMs: lastingTTL.Milliseconds()})
	rule("go: the native interface opens a lease", err)
	if err != nil {
		return
	}

	won, err := native.NewElectionServiceClient(here).Campaign(ctx, &native.CampaignRequest{Election: lock, Owner: "go-native", LeaseId: lease.LeaseId, RequestId: lock})
	token := won.GetResult().GetGranted().GetToken()
	if err == nil {
		err = want(token > 0, "%v", won)
	}
	rule("go: the only candidate wins an election", err)

	verified, err := native.NewLockServiceClient(there).Verify(ctx, &native.VerifyRequest{Lock: lock, Token: token})
	if err == nil {
		err = want(verified.Current && verified.Holder.GetOwner() == "go-native", "%v", verified)
	}
	rule("go: any node verifies its token", err)
}
