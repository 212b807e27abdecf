package lockmgr.driver;

import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonNull;
import com.google.gson.JsonObject;
import com.google.gson.JsonPrimitive;
import java.util.Locale;
import java.util.Optional;
import lockmgr.Leader;
import lockmgr.LockEvent;
import lockmgr.LockException;
import lockmgr.LockInfo;
import lockmgr.Observation;
import lockmgr.Verdict;

/** Translates the results of the client into responses. */
final class Responses {
  private Responses() {}

  /** Takes names and values in turn, and leaves out a value that is null. */
  static JsonObject object(Object... pairs) {
    var object = new JsonObject();
    for (int i = 0; i < pairs.length; i += 2) {
      if (pairs[i + 1] != null) {
        object.add((String) pairs[i], json(pairs[i + 1]));
      }
    }
    return object;
  }

  private static JsonElement json(Object value) {
    if (value instanceof JsonElement element) {
      return element;
    }
    if (value instanceof Iterable<?> items) {
      var array = new JsonArray();
      items.forEach(item -> array.add(json(item)));
      return array;
    }
    if (value instanceof Enum<?> constant) {
      return new JsonPrimitive(constant.name().toLowerCase(Locale.ROOT).replace('_', '-'));
    }
    if (value instanceof Boolean flag) {
      return new JsonPrimitive(flag);
    }
    return value instanceof Number number
        ? new JsonPrimitive(number)
        : new JsonPrimitive((String) value);
  }

  static JsonObject failure(LockException error) {
    return object(
        "error", error.code().name(),
        "message", error.getMessage(),
        "reason", error.lossReason().orElse(null),
        "holder", error.holder().orElse(null));
  }

  static JsonObject event(LockEvent event) {
    return object(
        "event",
        object(
            "kind", event.kind(),
            "lock", event.lock(),
            "owner", event.owner(),
            "leaseId", event.leaseId(),
            "token", event.token(),
            "text", event.text(),
            "queueLength", event.queueLength(),
            "revision", event.revision(),
            "resumeAfter", event.resumeAfter()));
  }

  static JsonObject observation(Observation event) {
    return object(
        "kind",
        event instanceof Observation.Hold ? "hold" : "request",
        "names",
        event.names(),
        "mode",
        event.mode(),
        "durationMs",
        event.duration().toNanos() / 1e6,
        "outcome",
        event instanceof Observation.Request request ? request.outcome() : null,
        "ending",
        event instanceof Observation.Hold hold ? hold.ending() : null);
  }

  static JsonObject leader(Optional<Leader> leader) {
    return object("leader", leader.map(Responses::fieldsOf).orElse(JsonNull.INSTANCE));
  }

  private static JsonElement fieldsOf(Leader leader) {
    return object(
        "owner", leader.owner(),
        "leaseId", leader.leaseId(),
        "token", leader.token(),
        "value", leader.value());
  }

  static JsonObject lock(LockInfo lock) {
    return object(
        "holders", lock.holders().stream().map(Responses::holder).toList(),
        "delays", lock.delays().stream().map(Responses::delay).toList(),
        "queueLength", lock.queueLength(),
        "limit", lock.limit());
  }

  private static JsonObject holder(LockInfo.Holder holder) {
    return object(
        "owner", holder.owner(),
        "leaseId", holder.leaseId(),
        "token", holder.token(),
        "mode", holder.mode(),
        "permits", holder.permits(),
        "metadata", holder.metadata());
  }

  private static JsonObject delay(LockInfo.Delay delay) {
    return object("owner", delay.owner(), "token", delay.token());
  }

  static JsonObject verdict(Verdict verdict) {
    return object(
        "current",
        verdict.current(),
        "holder",
        verdict.holder().map(LockInfo.Holder::owner).orElse(null));
  }
}
