package lockmgr;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.grpc.ManagedChannel;
import io.grpc.ManagedChannelBuilder;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import io.grpc.stub.StreamObserver;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.sdk.trace.SdkTracerProvider;
import io.opentelemetry.sdk.trace.export.SimpleSpanProcessor;
import io.opentelemetry.sdk.trace.export.SpanExporter;
import java.io.File;
import java.net.InetSocketAddress;
import java.net.URL;
import java.net.URLClassLoader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BiFunction;
import lockmgr.v1.Lock.ClientMessage.MessageCase;
import lockmgr.v1.Lock.SessionRequest;
import lockmgr.v1.Lock.SessionResponse;
import lockmgr.v1.LockServiceGrpc;
import org.junit.jupiter.api.Test;

class TracingTest extends NodeTestBase {
  /** Passes sessions on to the node, and records the last trace context of each kind of call. */
  private static final class Recorder extends LockServiceGrpc.LockServiceImplBase {
    final Map<MessageCase, String> traceparents = new ConcurrentHashMap<>();
    final ManagedChannel node =
        ManagedChannelBuilder.forTarget(ENDPOINT)
            .usePlaintext()
            .proxyDetector(address -> null)
            .build();

    @Override
    public StreamObserver<SessionRequest> session(StreamObserver<SessionResponse> responses) {
      var requests = LockServiceGrpc.newStub(node).session(responses);
      return new StreamObserver<>() {
        @Override
        public void onNext(SessionRequest request) {
          request
              .getMessagesList()
              .forEach(
                  message -> traceparents.put(message.getMessageCase(), message.getTraceparent()));
          requests.onNext(request);
        }

        @Override
        public void onError(Throwable error) {
          requests.onError(error);
        }

        @Override
        public void onCompleted() {
          requests.onCompleted();
        }
      };
    }
  }

  /** Runs in a class loader without OpenTelemetry. */
  public static final class Program implements BiFunction<String, String, Long> {
    @Override
    public Long apply(String endpoint, String name) {
      var time = Duration.ofMinutes(2);
      try (var client =
          LockClient.builder(endpoint)
              .ttl(time)
              .connectTimeout(time)
              .requestTimeout(time)
              .connect()) {
        return client
            .withLockAsync(
                LockRequest.of(name), lock -> CompletableFuture.completedFuture(lock.token()))
            .join();
      }
    }
  }

  @Test
  void callsAndAsyncFunctionsContinueTheActiveSpan() throws Exception {
    var recorder = new Recorder();
    var server =
        NettyServerBuilder.forAddress(new InetSocketAddress("127.0.0.1", 0))
            .addService(recorder)
            .build()
            .start();
    try (var provider =
            SdkTracerProvider.builder()
                .addSpanProcessor(SimpleSpanProcessor.create(SpanExporter.composite()))
                .build();
        var traced = patient("127.0.0.1:" + server.getPort()).connect()) {
      var span = provider.get("test").spanBuilder("job").startSpan();
      var context = span.getSpanContext();
      assertTrue(context.isValid());
      try (var active = span.makeCurrent()) {
        traced.watch(WatchFilter.lock(name)).close();
        var seen =
            traced.withLockAsync(
                LockRequest.of(name),
                lock -> {
                  lock.proclaim("value");
                  return CompletableFuture.completedFuture(Span.current().getSpanContext());
                });
        assertEquals(context, seen.get());
      }
      traced.check(name);
      var expected = "00-" + context.getTraceId() + "-" + context.getSpanId() + "-01";
      for (var kind :
          List.of(
              MessageCase.WATCH, MessageCase.ACQUIRE, MessageCase.PROCLAIM, MessageCase.RELEASE)) {
        assertEquals(expected, recorder.traceparents.get(kind), kind::toString);
      }
      assertEquals("", recorder.traceparents.get(MessageCase.CHECK));
    } finally {
      server.shutdownNow();
      recorder.node.shutdownNow();
    }
  }

  @Test
  @SuppressWarnings("unchecked")
  void clientWorksWithoutOpenTelemetry() throws Exception {
    var urls = new ArrayList<URL>();
    for (var entry : System.getProperty("java.class.path").split(File.pathSeparator)) {
      var file = new File(entry);
      if (!file.getName().startsWith("opentelemetry-")) {
        urls.add(file.toURI().toURL());
      }
    }
    // It stays open, because the threads of the client load classes until they end.
    var loader = new URLClassLoader(urls.toArray(URL[]::new), ClassLoader.getPlatformClassLoader());
    BuildTest.KEPT_LOADERS.add(loader);
    assertThrows(ClassNotFoundException.class, () -> loader.loadClass(Span.class.getName()));
    var program = loader.loadClass(Program.class.getName()).getConstructor().newInstance();
    assertTrue(((BiFunction<String, String, Long>) program).apply(ENDPOINT, name) > 0);
  }
}
