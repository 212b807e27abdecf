package lockmgr;

import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.function.BiFunction;
import java.util.function.Consumer;
import javax.net.ssl.SSLContext;
import lockmgr.internal.net.Credentials;
import lockmgr.internal.net.Directory;
import lockmgr.internal.net.NetException;
import lockmgr.internal.net.Profile;

/**
 * The settings of a {@link LockClient}. Files are read again for every new connection.
 *
 * <p>The client ignores the property {@code https.proxyHost}, and uses the proxy variables of the
 * environment. The JVM's DNS cache applies only to names in {@code /etc/hosts} and to a client's
 * first lookup in 31 seconds. If those addresses change, set the security property {@code
 * networkaddress.cache.ttl} to 0.
 */
public final class LockClientBuilder {
  private static final long SPAN_MS_MAX = Integer.MAX_VALUE;

  private final String endpoints;
  private String owner;
  private String metadata;
  private long ttlMs = 10_000;
  private long connectTimeoutMs;
  private long requestTimeoutMs = 10_000;
  private long closeTimeoutMs = 10_000;
  private boolean closesAtOnce;
  private boolean followsLeader = true;
  private boolean isReentrant;
  private boolean usesTls;
  private SSLContext sslContext;
  private Path caFile;
  private Path certFile;
  private Path keyFile;
  private String token;
  private Path tokenFile;
  private Path profile;
  private Consumer<? super Observation> observer;

  LockClientBuilder(String endpoints) {
    this.endpoints = Checks.present("the endpoints", endpoints);
  }

  /** Sets the name that other clients see as the holder. The default is {@code host/pid}. */
  public LockClientBuilder owner(String owner) {
    this.owner = Checks.text("the owner", owner, 1, 512);
    return this;
  }

  /**
   * Sets what others see with the lease: up to 4096 bytes. The default has the host, the pid and
   * the version.
   */
  public LockClientBuilder metadata(String metadata) {
    this.metadata = Checks.metadata(metadata);
    return this;
  }

  /** Sets the metadata to pairs of strings, numbers and booleans, which others see as JSON. */
  public LockClientBuilder metadata(Map<String, ?> pairs) {
    return metadata(Checks.json(pairs));
  }

  /**
   * Sets the TTL, which is how long the service keeps the locks if no renewal arrives: at least 1
   * s. The default is 10 s.
   */
  public LockClientBuilder ttl(Duration ttl) {
    ttlMs = Checks.span("the ttl", ttl, 1000, SPAN_MS_MAX);
    return this;
  }

  /**
   * Sets how long {@link #connect} tries. The default is 10 s, or until all endpoints have refused.
   */
  public LockClientBuilder connectTimeout(Duration timeout) {
    connectTimeoutMs = Checks.span("the connect timeout", timeout, 1, SPAN_MS_MAX);
    return this;
  }

  /** Sets the timeout of calls that do not wait for a lock. The default is 10 s. */
  public LockClientBuilder requestTimeout(Duration timeout) {
    requestTimeoutMs = Checks.span("the request timeout", timeout, 1, SPAN_MS_MAX);
    return this;
  }

  /**
   * Sets how long {@link LockClient#close} waits for running blocks. It then warns, and leaves
   * their locks to expire with the lease. The default is 10 s, and zero does not wait.
   */
  public LockClientBuilder closeTimeout(Duration timeout) {
    closeTimeoutMs = Checks.span("the close timeout", timeout, 0, SPAN_MS_MAX);
    return this;
  }

  /**
   * Sets whether {@link LockClient#close} releases the locks of blocks that still run. Their work
   * can then overlap with that of the next holder. The default is false.
   */
  public LockClientBuilder closeAtOnce(boolean releases) {
    closesAtOnce = releases;
    return this;
  }

  /**
   * Sets whether a busy client moves to the leader, if that is one of its endpoints and in the
   * region of its node. The move interrupts nothing, and makes requests faster. The default is
   * true.
   */
  public LockClientBuilder followLeader(boolean follows) {
    followsLeader = follows;
    return this;
  }

  /** Sets the default of {@link LockRequest#reentrant}, which is otherwise false. */
  public LockClientBuilder reentrant(boolean enters) {
    isReentrant = enters;
    return this;
  }

  /**
   * Sets a function that gets one event when a request ends, and one when a hold ends. It runs on a
   * thread of the client, and delays no lock. If it is 100,000 events behind, it misses further
   * ones. The package {@code lockmgr.metrics} has observers that record metrics.
   */
  public LockClientBuilder observer(Consumer<? super Observation> observer) {
    this.observer = Checks.present("the observer", observer);
    return this;
  }

  /**
   * Turns on TLS, as do {@link #caFile}, {@link #certificate} and an endpoint with {@code
   * https://}.
   */
  public LockClientBuilder tls() {
    usesTls = true;
    return this;
  }

  /**
   * Sets the certificate authorities of the nodes, in PEM format. The default is the trust store of
   * the JVM.
   */
  public LockClientBuilder caFile(Path file) {
    caFile = Checks.present("the file of the authorities", file);
    return tls();
  }

  /** Sets the certificate of the client and its private key, in PEM format. */
  public LockClientBuilder certificate(Path certFile, Path keyFile) {
    this.certFile = Checks.present("the file of the certificate", certFile);
    this.keyFile = Checks.present("the file of the key", keyFile);
    return tls();
  }

  /** Turns on TLS with the keys and the authorities of this context, instead of files. */
  public LockClientBuilder sslContext(SSLContext context) {
    sslContext = Checks.present("the SSL context", context);
    return tls();
  }

  /** Sets the token that proves who the client is. */
  public LockClientBuilder token(String token) {
    this.token = Checks.present("the token", token);
    return this;
  }

  /** Sets the file of the token that proves who the client is. */
  public LockClientBuilder tokenFile(Path file) {
    tokenFile = Checks.present("the file of the token", file);
    return this;
  }

  /**
   * Takes the endpoints and the credentials from a directory that {@code lockmgr add-principal} has
   * written. The other settings take precedence, in any order.
   */
  public LockClientBuilder profile(Path folder) {
    profile = Checks.present("the profile", folder);
    return this;
  }

  /**
   * Opens a lease with one of the endpoints. An interrupt ends it with {@code ABORTED}, and stays
   * set.
   *
   * <pre>{@code
   * var client = LockClient.builder("a:9090,b:9090,c:9090")
   *     .ttl(Duration.ofSeconds(30))
   *     .caFile(Path.of("ca.crt"))
   *     .tokenFile(Path.of("token"))
   *     .connect();
   * }</pre>
   *
   * @return the client, which the caller must close
   * @throws LockException {@code UNREACHABLE} if no endpoint responds, or another {@linkplain
   *     LockException.Code code}
   */
  public LockClient connect() {
    return build(Client::connect);
  }

  /**
   * Checks the settings and their files, and returns a client without waiting for the service. It
   * has no thread and no connection until its first call. While it cannot connect, calls behave as
   * in any outage. The connect timeout does not apply.
   */
  public LockClient create() {
    return build(Client::new);
  }

  private LockClient build(BiFunction<Keeper, Tasks, Client> start) {
    try {
      var own = new Credentials(usesTls, sslContext, caFile, certFile, keyFile, token, tokenFile);
      var directory =
          profile == null
              ? Directory.of(endpoints, own)
              : new Profile(profile).directoryFor(endpoints, own);
      var settings =
          Settings.of(
              owner,
              metadata,
              ttlMs,
              connectTimeoutMs,
              requestTimeoutMs,
              followsLeader,
              closeTimeoutMs,
              closesAtOnce);
      return start.apply(
          new Keeper(settings, directory, new Workers(), observer), new Tasks(isReentrant));
    } catch (NetException failure) {
      throw Errors.of(failure);
    } catch (LinkageError failure) {
      throw Errors.unexpected("cannot connect", failure);
    }
  }
}
