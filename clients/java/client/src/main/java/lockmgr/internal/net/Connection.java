package lockmgr.internal.net;

import io.grpc.CallCredentials;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.ClientInterceptors;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.Status;
import io.grpc.stub.MetadataUtils;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import java.util.regex.Pattern;
import javax.net.ssl.SSLException;
import lockmgr.v1.Lock.SessionResponse;
import lockmgr.v1.LockServiceGrpc;

/** A connection to one node. Close it when a call on it has failed. */
public final class Connection implements AutoCloseable {
  /** What Netty and TLS say about a server that does not speak HTTP/2. */
  private static final Pattern OTHER_PROTOCOL =
      Pattern.compile("frame was not SETTINGS|Failed ALPN|(?i:no_application_protocol)");

  private final ManagedChannel transport;
  private final Channel channel;
  private final AtomicReference<Status> outcome = new AtomicReference<>();
  private long timeoutAt;

  Connection(ManagedChannel transport, Metadata headers) {
    this.transport = transport;
    channel =
        ClientInterceptors.intercept(transport, MetadataUtils.newAttachHeadersInterceptor(headers));
  }

  /**
   * Begins to connect. A channel tells only its calls why it cannot, so this starts one. gRPC asks
   * for the credentials of a call when the connection is ready, which ends the call before it is
   * sent.
   */
  void open(Duration timeout, Runnable onOutcome) {
    Consumer<Status> outcomes =
        status -> {
          outcome.compareAndSet(null, status);
          onOutcome.run();
        };
    var whenReady =
        new CallCredentials() {
          @Override
          public void applyRequestMetadata(
              RequestInfo request, Executor executor, MetadataApplier applier) {
            outcomes.accept(Status.OK);
            applier.fail(Status.CANCELLED);
          }
        };
    var whenFailed =
        new ClientCall.Listener<SessionResponse>() {
          @Override
          public void onClose(Status status, Metadata trailers) {
            outcomes.accept(status);
          }
        };
    transport
        .newCall(
            LockServiceGrpc.getSessionMethod(), CallOptions.DEFAULT.withCallCredentials(whenReady))
        .start(whenFailed, new Metadata());
    timeoutAt = System.nanoTime() + timeout.toNanos();
  }

  /** Returns how connecting has ended, or null. */
  Status outcome() {
    if (System.nanoTime() - timeoutAt >= 0) {
      outcome.compareAndSet(null, Status.DEADLINE_EXCEEDED);
    }
    return outcome.get();
  }

  /** Returns the time until connecting times out. */
  public long remainingMs() {
    return TimeUnit.NANOSECONDS.toMillis(timeoutAt - System.nanoTime()) + 1;
  }

  /** Returns the channel, which adds the token to each call. */
  public Channel channel() {
    return channel;
  }

  /** Returns the most specific text of a failure, in one line. */
  public static String describe(Status status) {
    var text = Objects.requireNonNullElse(status.getDescription(), status.getCode().name());
    var layer = "";
    for (var cause = status.getCause(); cause != null; cause = cause.getCause()) {
      text = Objects.requireNonNullElse(cause.getMessage(), text);
      if (cause instanceof SSLException) {
        layer = "the TLS handshake has failed: ";
      }
    }
    if (OTHER_PROTOCOL.matcher(text).find()) {
      return "this is not a gRPC port";
    }
    // Netty appends the bytes that it has not understood, and its handlers.
    return layer + text.replaceFirst("(?s)(: \\p{XDigit}{16,}|\\R).*", "");
  }

  /** Ends all calls, and does not wait. */
  @Override
  public void close() {
    transport.shutdownNow();
  }
}
