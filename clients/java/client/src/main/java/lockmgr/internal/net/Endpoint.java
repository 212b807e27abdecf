package lockmgr.internal.net;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;

/**
 * A node that a program has listed, and how it is reached.
 *
 * @param proxy null for a direct connection
 * @param needsLoopback the connection has a token that must not leave this machine
 */
record Endpoint(Address node, Proxy proxy, boolean usesTls, boolean needsLoopback) {
  private static final Pattern FORM =
      Pattern.compile("(?:(https?)://)?(\\[[\\w.%]*:[\\w:.%]+]|[^\\s:/\\[\\]@]+):(\\d+)/*");

  static List<Endpoint> parseAll(
      String list, Credentials credentials, Map<String, String> environment) throws NetException {
    var endpoints = new ArrayList<Endpoint>();
    for (var text : list.split(",")) {
      if (!text.isBlank()) {
        endpoints.add(parse(text.strip(), credentials, environment));
      }
    }
    if (endpoints.isEmpty()) {
      throw NetException.invalid("the endpoints must name at least one host:port");
    }
    return endpoints;
  }

  private static Endpoint parse(
      String text, Credentials credentials, Map<String, String> environment) throws NetException {
    var match = FORM.matcher(text);
    if (!match.matches()) {
      throw NetException.invalid("the endpoint \"" + text + "\" must be host:port");
    }
    var scheme = match.group(1);
    var node =
        new Address(Address.withoutBrackets(match.group(2)), Address.parsePort(match.group(3)));
    if (node.port() == 0) {
      throw NetException.invalid("the port of " + text + " must be from 1 to 65535");
    }
    boolean usesTls = scheme == null ? credentials.asksForTls() : scheme.equals("https");
    boolean needsLoopback = credentials.hasToken() && !usesTls && scheme == null;
    if (needsLoopback && !node.isThisMachine()) {
      throw exposedToken(node);
    }
    return new Endpoint(node, Proxy.of(node, environment).orElse(null), usesTls, needsLoopback);
  }

  static NetException exposedToken(Address node) {
    return NetException.invalid(
        ("a token must not be sent to %1$s without encryption: use https://%1$s,"
                + " or http://%1$s if the network encrypts the connection")
            .formatted(node));
  }

  /** Returns the same node with the way that follows its proxy. */
  Endpoint fallback() {
    return new Endpoint(node, proxy.next(), usesTls, needsLoopback);
  }

  /** Returns where the TCP connection goes, or null if the proxy is invalid. */
  Address firstHop() {
    return proxy == null ? node : proxy.address();
  }

  String cannotConnect(String why) {
    return "cannot connect to " + this + ": " + why;
  }

  @Override
  public String toString() {
    return proxy == null ? node.toString() : node + " through " + proxy;
  }
}
