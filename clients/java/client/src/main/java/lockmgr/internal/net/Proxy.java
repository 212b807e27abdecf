package lockmgr.internal.net;

import java.math.BigInteger;
import java.net.InetAddress;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * An HTTP proxy from the environment. The clients of all languages have these rules, so the JVM's
 * properties such as https.proxyHost do not count.
 *
 * @param address null if the variable names no HTTP proxy, so that each attempt fails
 * @param user null without a login, as is the password
 * @param next what the client tries if this proxy fails; null for a direct connection
 */
record Proxy(Address address, String variable, String user, String password, Proxy next) {
  // An @ behind the host would show that a password with / or # was mistaken for the port.
  private static final Pattern URL =
      Pattern.compile(
          "(?i:http://)?(?:(?<user>[^:/?#]*)(?::(?<password>[^/?#]*))?@)?"
              + "(?<host>\\[[\\w:.%]+]|[^\\s:/?#@\\[\\]]+)(?::(?<port>\\d+))?(?:[/?#][^@]*)?");
  private static final Pattern WITH_PORT = Pattern.compile("(\\[.*]|[^:]*):([^:]*)");
  private static final Pattern RANGE = Pattern.compile("(.*)/(\\d{1,3})");

  /** Returns the first proxy to try. Is empty for a direct connection. */
  static Optional<Proxy> of(Address node, Map<String, String> environment) {
    var exceptions =
        valuesOf(environment, "no_grpc_proxy", "no_proxy", "NO_PROXY").keySet().stream()
            .findFirst()
            .orElse("");
    var entries = Stream.of(exceptions.replaceAll("\\s", "").toLowerCase(Locale.ROOT).split(","));
    if (node.isThisMachine() || entries.anyMatch(entry -> covers(entry, node))) {
      return Optional.empty();
    }
    var values = valuesOf(environment, "grpc_proxy", "https_proxy", "HTTPS_PROXY", "http_proxy");
    return Optional.ofNullable(parse(values.entrySet().iterator()));
  }

  /** Returns each value that is not empty, with the first variable that has it. */
  private static Map<String, String> valuesOf(Map<String, String> environment, String... names) {
    var values = new LinkedHashMap<String, String>();
    for (var name : names) {
      values.putIfAbsent(environment.getOrDefault(name, "").strip(), name);
    }
    values.remove("");
    return values;
  }

  private static Proxy parse(Iterator<Map.Entry<String, String>> values) {
    if (!values.hasNext()) {
      return null;
    }
    var value = values.next();
    var variable = value.getValue();
    var next = parse(values);
    var url = URL.matcher(value.getKey());
    boolean isUrl =
        url.matches() && !Pattern.compile("%(?!\\p{XDigit}{2})").matcher(value.getKey()).find();
    int port = isUrl ? Address.parsePort(Objects.requireNonNullElse(url.group("port"), "80")) : 0;
    if (port == 0) {
      return new Proxy(null, variable, null, null, next);
    }
    var address = new Address(Address.withoutBrackets(url.group("host")), port);
    if (url.group("user") == null) {
      return new Proxy(address, variable, null, null, next);
    }
    var password = Objects.requireNonNullElse(url.group("password"), "");
    return new Proxy(address, variable, decode(url.group("user")), decode(password), next);
  }

  private static String decode(String text) {
    return URLDecoder.decode(text.replace("+", "%2B"), StandardCharsets.UTF_8);
  }

  /** Returns whether an entry of no_proxy, in lower case, covers the node. */
  private static boolean covers(String entry, Address node) {
    var withPort = WITH_PORT.matcher(entry);
    boolean hasPort = withPort.matches();
    if (hasPort && Address.parsePort(withPort.group(2)) != node.port()) {
      return false;
    }
    var hosts = Address.withoutBrackets(hasPort ? withPort.group(1) : entry);
    if (hosts.equals("*")) {
      return true;
    }
    var domain = hosts.replaceFirst("^\\*?\\.", "");
    return node.ip()
        .map(ip -> contains(hosts, ip))
        .orElseGet(() -> !domain.isEmpty() && node.isInDomain(domain));
  }

  /** The hosts are an IP address or a CIDR range. */
  private static boolean contains(String hosts, InetAddress ip) {
    var range = RANGE.matcher(hosts);
    boolean isRange = range.matches();
    byte[] own = ip.getAddress();
    int freeBits = isRange ? own.length * Byte.SIZE - Integer.parseInt(range.group(2)) : 0;
    return Address.parseIp(isRange ? range.group(1) : hosts)
        .map(InetAddress::getAddress)
        .filter(other -> other.length == own.length)
        .filter(
            other -> new BigInteger(1, other).xor(new BigInteger(1, own)).bitLength() <= freeBits)
        .isPresent();
  }

  @Override
  public String toString() {
    return "the proxy " + (address == null ? "in " + variable : address + " (" + variable + ")");
  }
}
