//! Holds a lock with generated stubs alone. docs/use/GRPC.md explains the steps and the timers.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::task::TaskTracker;
use tonic::transport::{Channel, Endpoint, Error};
use tonic::{Code, Request, Response, Status};

#[allow(dead_code, clippy::all)]
mod v1 {
    tonic::include_proto!("lockmgr.v1");
}
use v1::{acquire_request::Under, acquire_response::Result::Granted, *};
type Stub = lock_service_client::LockServiceClient<Channel>;

const TTL: Duration = Duration::from_secs(10);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(3);
const STOP_MARGIN: Duration = Duration::from_secs(1);
const DEADLINE: Duration = Duration::from_secs(2);
const WAIT_DEADLINE: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub struct Cluster {
    nodes: Arc<[Stub]>,
    /// The node that has responded last.
    preferred: Arc<AtomicUsize>,
    cleanups: TaskTracker,
}

impl Cluster {
    /// `endpoints` are `host:port`, separated by commas.
    pub fn new(endpoints: &str) -> Result<Self, Error> {
        let stub = |address| {
            let endpoint = Endpoint::from_shared(format!("http://{address}"))?.connect_timeout(DEADLINE);
            let endpoint = endpoint.http2_keep_alive_interval(KEEPALIVE_INTERVAL).keep_alive_timeout(DEADLINE);
            // A tonic channel reconnects at the next call, so the pause in `call` limits the backoff to 1 s.
            Ok(Stub::new(endpoint.connect_lazy()))
        };
        let nodes = endpoints.split(',').map(stub).collect::<Result<_, Error>>()?;
        Ok(Self { nodes, preferred: Arc::default(), cleanups: TaskTracker::new() })
    }

    /// Waits for a lock, and runs `job` with its fencing token. If the lock is lost, the job is dropped at its next
    /// `await`, so it must not block. Drop this future to abandon the wait or the job.
    pub async fn with_lock<T>(
        &self,
        lock: &str,
        owner: &str,
        wait: Duration,
        job: impl AsyncFnOnce(u64) -> T,
    ) -> Result<T, Status> {
        let open = OpenLeaseRequest { owner: owner.into(), ttl_ms: TTL.as_millis() as i64, ..Default::default() };
        let opened = self.call(DEADLINE, Instant::now() + TTL, open, |mut s, r| async move { s.open_lease(r).await });
        let lease_id = opened.await?.0.lease_id;
        // The cleanup begins when `finished` is used or dropped, however this function ends.
        let (finished, on_end) = oneshot::channel();
        self.cleanups.spawn(self.clone().clean_up(lease_id, on_end));

        let acquire = AcquireRequest {
            demands: vec![Demand { lock: lock.into(), ..Default::default() }],
            under: Some(Under::LeaseId(lease_id)),
            wait_ms: wait.as_millis() as i64,
            request_id: "acquire".into(), // It must be unique only within the lease.
            ..Default::default()
        };
        let give_up_at = Instant::now() + wait + TTL;
        let granted = self.call(WAIT_DEADLINE, give_up_at, acquire, |mut s, r| async move { s.acquire(r).await });
        tokio::pin!(granted);
        let token = loop {
            tokio::select! {
                response = &mut granted => match response?.0.result {
                    Some(Granted(grant)) => break grant.token,
                    other => return Err(Status::aborted(format!("not granted: {other:?}"))),
                },
                renewed = self.renew(RENEWAL_INTERVAL, give_up_at, lease_id, None) => renewed?,
            };
        };

        let mut stop_at = self.renew(Duration::ZERO, give_up_at, lease_id, Some(token)).await?;
        let job = job(token);
        tokio::pin!(job);
        while Instant::now() < stop_at {
            let renewal = self.renew(RENEWAL_INTERVAL, stop_at, lease_id, Some(token));
            tokio::select! {
                biased; // After a pause of the process, the loss comes before the job's next step.
                renewed = timeout_at(stop_at, renewal) => match renewed {
                    Ok(renewed) => stop_at = renewed?,
                    Err(_) => break,
                },
                value = &mut job => {
                    let _ = finished.send(token);
                    return Ok(value);
                }
            }
        }
        Err(Status::deadline_exceeded("the lease was not renewed in time"))
    }

    /// Waits until the leases of all ended holds are revoked. Call it before the process exits.
    pub async fn close(&self) {
        self.cleanups.close();
        self.cleanups.wait().await;
    }

    /// Renews the lease after `delay`, retrying up to `until`. Returns when the job must stop without another renewal.
    async fn renew(&self, delay: Duration, until: Instant, lease: u64, token: Option<u64>) -> Result<Instant, Status> {
        sleep(delay).await;
        let renew = RenewLeaseRequest { lease_id: lease, token };
        let renewed = self.call(DEADLINE, until, renew, |mut s, r| async move { s.renew_lease(r).await });
        let (response, sent_at) = renewed.await?;
        Ok(sent_at + Duration::from_millis(response.usable_ms as u64) - STOP_MARGIN)
    }

    /// Errors do not matter here, because the lease expires after its TTL in any case.
    async fn clean_up(self, lease_id: u64, finished: oneshot::Receiver<u64>) {
        let finished = finished.await;
        let give_up_at = Instant::now() + TTL;
        if let Ok(token) = finished {
            let release = ReleaseRequest { lease_id, token, ..Default::default() };
            let _ = self.call(DEADLINE, give_up_at, release, |mut s, r| async move { s.release(r).await }).await;
        }
        let revoke = RevokeLeaseRequest { lease_id, ..Default::default() };
        let _ = self.call(DEADLINE, give_up_at, revoke, |mut s, r| async move { s.revoke_lease(r).await }).await;
    }

    /// Sends a message to one node after another. Returns the response, and when its attempt began.
    async fn call<M: Clone, R, F: Future<Output = Result<Response<R>, Status>>>(
        &self,
        deadline: Duration,
        give_up_at: Instant,
        message: M,
        send: impl Fn(Stub, Request<M>) -> F,
    ) -> Result<(R, Instant), Status> {
        use Code::{Cancelled, DeadlineExceeded, Internal, ResourceExhausted, Unavailable, Unknown};
        const RETRIED: [Code; 6] = [Unavailable, DeadlineExceeded, ResourceExhausted, Unknown, Internal, Cancelled];
        let (mut node, mut pause) = (self.preferred.load(Relaxed), Duration::from_millis(100));
        loop {
            let (mut request, sent_at) = (Request::new(message.clone()), Instant::now());
            request.set_timeout(deadline); // This tells the node, but does not limit the wait for a connection.
            let attempt = timeout(deadline, send(self.nodes[node].clone(), request)).await;
            match attempt.unwrap_or_else(|_| Err(Status::deadline_exceeded("the node has not responded"))) {
                Ok(response) => {
                    self.preferred.store(node, Relaxed);
                    return Ok((response.into_inner(), sent_at));
                }
                Err(status) if !RETRIED.contains(&status.code()) || Instant::now() >= give_up_at => return Err(status),
                Err(_) => sleep(pause).await,
            }
            (node, pause) = ((node + 1) % self.nodes.len(), Duration::from_secs(1).min(pause * 2));
        }
    }
}
