package lockmgr.driver;

import com.google.gson.Gson;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.reflect.TypeToken;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanContext;
import io.opentelemetry.api.trace.TraceFlags;
import io.opentelemetry.api.trace.TraceState;
import io.opentelemetry.context.Scope;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import lockmgr.LockClient;
import lockmgr.LockClientBuilder;
import lockmgr.LockException;
import lockmgr.LockRequest;
import lockmgr.WatchFilter;

/** Translates the fields of a command into the arguments of the client. */
record Command(JsonObject fields) {
  Optional<JsonElement> field(String name) {
    return Optional.ofNullable(fields.get(name));
  }

  String text(String name) {
    return fields.get(name).getAsString();
  }

  boolean flag(String name) {
    return field(name).map(JsonElement::getAsBoolean).orElse(false);
  }

  long number(String name) {
    return fields.get(name).getAsLong();
  }

  private Optional<Duration> span(String name) {
    return field(name).map(JsonElement::getAsLong).map(Duration::ofMillis);
  }

  private Optional<Path> path(String name) {
    return field(name).map(JsonElement::getAsString).map(Path::of);
  }

  LockClientBuilder settings() {
    var builder =
        fields.has("endpoints") ? LockClient.builder(text("endpoints")) : LockClient.builder();
    path("profile").ifPresent(builder::profile);
    field("owner").map(JsonElement::getAsString).ifPresent(builder::owner);
    field("token").map(JsonElement::getAsString).ifPresent(builder::token);
    span("ttlMs").ifPresent(builder::ttl);
    span("connectTimeoutMs").ifPresent(builder::connectTimeout);
    span("requestTimeoutMs").ifPresent(builder::requestTimeout);
    field("followLeader").map(JsonElement::getAsBoolean).ifPresent(builder::followLeader);
    span("closeTimeoutMs").ifPresent(builder::closeTimeout);
    field("closeAtOnce").map(JsonElement::getAsBoolean).ifPresent(builder::closeAtOnce);
    field("reentrant").map(JsonElement::getAsBoolean).ifPresent(builder::reentrant);
    path("caFile").ifPresent(builder::caFile);
    path("certFile").ifPresent(file -> builder.certificate(file, path("keyFile").orElse(null)));
    path("tokenFile").ifPresent(builder::tokenFile);
    return builder;
  }

  LockRequest locks() {
    LockRequest request = null;
    for (var item : fields.getAsJsonArray("names")) {
      if (item.isJsonObject()) {
        var own = new Command(item.getAsJsonObject());
        request = own.addTo(request, own.text("name"));
      } else {
        request = addTo(request, item.getAsString());
      }
    }
    return withOptions(request == null ? LockRequest.of(List.of()) : request);
  }

  LockRequest candidacy() {
    var request = withOptions(LockRequest.of(text("name")));
    return fields.has("value") ? request.metadata(text("value")) : request;
  }

  /** The request is null for the first lock. */
  private LockRequest addTo(LockRequest request, String name) {
    boolean isShared = flag("shared");
    if (fields.has("limit") ? isShared : fields.has("permits")) {
      // The methods of LockRequest cannot express these.
      throw new LockException(
          LockException.Code.INVALID, "permits need a limit, and a shared lock has none");
    }
    if (fields.has("limit")) {
      int permits = field("permits").map(JsonElement::getAsInt).orElse(1);
      int limit = fields.get("limit").getAsInt();
      return request == null
          ? LockRequest.semaphore(name, permits, limit)
          : request.andSemaphore(name, permits, limit);
    }
    if (isShared) {
      return request == null ? LockRequest.shared(name) : request.andShared(name);
    }
    return request == null ? LockRequest.of(name) : request.and(name);
  }

  private LockRequest withOptions(LockRequest locks) {
    var request = span("waitMs").map(locks::waitAtMost).orElse(locks);
    request = span("lockDelayMs").map(request::lockDelay).orElse(request);
    request = span("holdAtLeastMs").map(request::holdAtLeast).orElse(request);
    request = span("holdAtMostMs").map(request::holdAtMost).orElse(request);
    request = field("priority").map(JsonElement::getAsInt).map(request::priority).orElse(request);
    request =
        field("reentrant").map(JsonElement::getAsBoolean).map(request::reentrant).orElse(request);
    request = field("ticket").map(JsonElement::getAsString).map(request::ticket).orElse(request);
    if (fields.has("recordResult")) {
      request = request.recordResult(flag("recordResult"));
    }
    if (fields.has("waitForRelease")) {
      request = request.waitForRelease(fields.get("waitForRelease").getAsBoolean());
    }
    if (fields.has("hasBrokenCallbacks")) {
      request = request.onQueued(Driver::explode);
    }
    var metadata = fields.get("metadata");
    if (metadata == null) {
      return request;
    }
    return metadata.isJsonObject()
        ? request.metadata(new Gson().fromJson(metadata, new TypeToken<Map<String, String>>() {}))
        : request.metadata(metadata.getAsString());
  }

  WatchFilter filter() {
    var filter =
        field("name")
            .map(name -> WatchFilter.lock(name.getAsString()))
            .or(() -> field("leaseId").map(id -> WatchFilter.lease(id.getAsLong())))
            .orElseGet(() -> WatchFilter.prefix(text("prefix")));
    return field("afterRevision")
        .map(JsonElement::getAsLong)
        .map(filter::afterRevision)
        .orElse(filter);
  }

  /** Makes the traceparent, if there is one, the active span of this thread. */
  Scope enterTrace() {
    if (!fields.has("traceparent")) {
      return Scope.noop();
    }
    var parts = text("traceparent").split("-");
    var flags = TraceFlags.fromHex(parts[3], 0);
    return Span.wrap(SpanContext.create(parts[1], parts[2], flags, TraceState.getDefault()))
        .makeCurrent();
  }
}
