package lockmgr;

import com.google.protobuf.CodedOutputStream;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import lockmgr.Dialer.Attempt;
import lockmgr.LockException.Code;
import lockmgr.internal.net.Connection;
import lockmgr.v1.Lock.ClientMessage;
import lockmgr.v1.Lock.Pong;
import lockmgr.v1.Lock.ServerMessage;
import lockmgr.v1.Lock.SessionRequest;
import lockmgr.v1.Lock.SessionResponse;
import lockmgr.v1.LockServiceGrpc;

/**
 * One stream to one node. It matches responses to calls, and neither retries nor knows about locks.
 * It belongs to the loop.
 */
final class Session extends ClientCall.Listener<SessionResponse> {
  private static final Metadata.Key<String> REASON =
      Metadata.Key.of("lockmgr-reason", Metadata.ASCII_STRING_MARSHALLER);

  /** How many responses are requested from gRPC at once. Each request wakes the network thread. */
  private static final int READ_AHEAD = 16;

  final String node;
  final Attempt attempt;

  /** How many requests for locks have begun on it. Repeated ones do not count. */
  long acquires;

  private final Loop loop;
  private final ClientCall<SessionRequest, SessionResponse> stream;
  private final Consumer<Session> onHeard;
  private final BiConsumer<Session, LockException> onEnd;
  private final Map<Long, Consumer<ServerMessage>> receivers = new HashMap<>();
  private long lastId;
  private long responses;
  private boolean hasEnded;

  /** What waits for the flush or for flow control. The limits of open calls bound it. */
  private final Deque<ClientMessage> outbox = new ArrayDeque<>();

  /** The node's limit for a request, or 0 until the welcome has arrived. */
  private long bytesMax;

  private final Loop.Step flush;
  private Loop.Step welcomeTimer;

  /**
   * Creates a stream. The dialer closes the connection.
   *
   * @param onHeard follows messages that end a silence
   * @param onEnd must be safe to repeat
   */
  Session(
      Attempt attempt,
      Loop loop,
      Consumer<Session> onHeard,
      BiConsumer<Session, LockException> onEnd) {
    this.attempt = attempt;
    node = attempt.target.toString();
    this.loop = loop;
    this.onHeard = onHeard;
    this.onEnd = onEnd;
    flush = loop.step(this::flush);
    var options = CallOptions.DEFAULT.withExecutor(loop::post);
    stream = attempt.connection.channel().newCall(LockServiceGrpc.getSessionMethod(), options);
  }

  /** The session ends unless its welcome comes within the limit. */
  void start(ClientMessage hello, long limitMs, Consumer<ServerMessage> receiver) {
    stream.start(this, new Metadata());
    stream.request(READ_AHEAD);
    welcomeTimer = loop.schedule(limitMs, () -> end(attempt.noWelcome()));
    send(
        hello,
        response -> {
          if (response.hasWelcome()) {
            welcomeTimer.cancel();
            bytesMax = Integer.toUnsignedLong(response.getWelcome().getRequestBytesMax());
          }
          receiver.accept(response);
        });
  }

  /** Returns why the message must not be the next to be sent, or null. */
  LockException refusalOf(ClientMessage message) {
    int bytes = bytesOf(message, lastId + 1);
    if (bytesMax == 0 || bytes <= bytesMax) {
      return null;
    }
    return Checks.invalid(
        "the request has "
            + bytes
            + " bytes, but the node accepts at most "
            + bytesMax
            + " (REQUEST_BYTES_MAX)");
  }

  /** Returns the id of the call. The receiver gets its messages, up to the final one. */
  long send(ClientMessage message, Consumer<ServerMessage> receiver) {
    receivers.put(++lastId, receiver);
    write(message.toBuilder().setId(lastId));
    return lastId;
  }

  /** Ends a call without its response. This does not undo it on the service. */
  void forget(long id) {
    if (receivers.remove(id) != null) {
      write(ClientMessage.newBuilder().setId(++lastId).setForget(id));
    }
  }

  /** Ends a stream that has not failed. */
  void dismiss() {
    attempt.dismiss();
    end(Errors.unreachable("the connection is not needed"));
  }

  /** Ends the stream, and keeps its connection. */
  void cancel() {
    hasEnded = true;
    stream.cancel("the stream is not needed", null);
  }

  void end(LockException why) {
    hasEnded = true;
    receivers.clear();
    Keeper.cancel(welcomeTimer);
    onEnd.accept(this, why);
  }

  static boolean isFinal(ServerMessage message) {
    return !message.hasQueued() && !message.hasEvents() && !message.hasWelcome();
  }

  static boolean isUnavailable(ServerMessage message) {
    return message.getError().getCode() == Status.Code.UNAVAILABLE.value();
  }

  @Override
  public void onMessage(SessionResponse response) {
    try {
      dispatch(response);
    } catch (RuntimeException | Error defect) {
      // gRPC would take it for a broken message. No later one may pass those that are lost now.
      receivers.clear();
      hasEnded = true;
      loop.fail(defect);
    }
  }

  private void dispatch(SessionResponse response) {
    boolean isHeard = false;
    for (var message : response.getMessagesList()) {
      // A node sends these without a leader.
      isHeard |= !message.hasPing() && !isUnavailable(message);
      long id = message.getId();
      if (message.hasPing()) {
        write(ClientMessage.newBuilder().setId(id).setPong(Pong.getDefaultInstance()));
      } else if (receivers.containsKey(id)) {
        (isFinal(message) ? receivers.remove(id) : receivers.get(id)).accept(message);
      }
    }
    if (isHeard) {
      onHeard.accept(this);
    }
    // In a step of its own, so that a busy watch lets the loop renew in between.
    if (++responses % READ_AHEAD == 0) {
      loop.post(this::readAhead);
    }
  }

  private void readAhead() {
    // After the end, the thread of the connection may be gone.
    if (!hasEnded) {
      stream.request(READ_AHEAD);
    }
  }

  @Override
  public void onClose(Status status, Metadata trailers) {
    var reason = Objects.requireNonNullElse(trailers.get(REASON), "");
    var error = Errors.of(status.getCode(), reason, describe(status));
    if (reason.isEmpty() && (error.code() == Code.NO_QUORUM || error.code() == Code.INTERNAL)) {
      error = Errors.unreachable("lost the connection to " + node + ": " + error.getMessage());
    }
    var local = Errors.orBrokenBuild(new LockException(Code.INTERNAL, "", status.getCause()));
    end(Errors.isBrokenBuild(local) ? local : error);
  }

  /** A proxy without a route responds with HTTP 404, or with a status without a message. */
  private String describe(Status status) {
    var text = Objects.requireNonNullElse(status.getDescription(), "");
    if (status.getCode() == Status.Code.UNIMPLEMENTED
        && (text.isEmpty() || text.contains("HTTP status code 404"))) {
      return "a proxy or gateway does not know the host \""
          + attempt.target.node()
          + "\"; use a host name that it routes to lockmgr";
    }
    return Connection.describe(status);
  }

  @Override
  public void onReady() {
    if (!outbox.isEmpty()) {
      flush.post();
    }
  }

  /** Does not block. A renewal or a pong passes the messages that wait. */
  private void write(ClientMessage.Builder message) {
    if (hasEnded) {
      return;
    }
    if (message.hasHello() || message.hasRenew() || message.hasPong()) {
      stream.sendMessage(SessionRequest.newBuilder().addMessages(message).build());
    } else {
      outbox.add(message.build());
      flush.post();
    }
  }

  /** Follows the steps that were ready before it, so their messages share a request. */
  private void flush() {
    while (!hasEnded && !outbox.isEmpty() && stream.isReady()) {
      var request = SessionRequest.newBuilder();
      long room = bytesMax;
      do {
        room -= bytesOf(outbox.element());
        request.addMessages(outbox.remove());
      } while (!outbox.isEmpty() && bytesOf(outbox.element()) <= room);
      stream.sendMessage(request.build());
    }
  }

  private static int bytesOf(ClientMessage message) {
    return CodedOutputStream.computeMessageSize(SessionRequest.MESSAGES_FIELD_NUMBER, message);
  }

  private static int bytesOf(ClientMessage message, long id) {
    return bytesOf(message.toBuilder().setId(id).build());
  }
}
