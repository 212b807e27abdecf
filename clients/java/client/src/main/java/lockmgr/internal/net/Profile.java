package lockmgr.internal.net;

import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.regex.Pattern;

/**
 * The folder with the endpoints and the credentials of a client (C13). An error never has the text
 * of a line, which may be a secret.
 */
public final class Profile {
  private static final String ENDPOINTS = "LOCKMGR_ENDPOINTS";
  private static final List<String> NAMES =
      List.of(ENDPOINTS, "LOCKMGR_CA", "LOCKMGR_CERT", "LOCKMGR_KEY", "LOCKMGR_TOKEN_FILE");
  private static final Pattern ASSIGNMENT =
      Pattern.compile("(\\w+)=(?:\"([^\"]*)\"|([^\"]*?))(?:[ \\t]+#.*)?", Pattern.DOTALL);
  private static final Pattern FOR_SHELL = Pattern.compile("[\\s\\p{Z}'`“‘~$%]");
  private static final Pattern VARIABLE =
      Pattern.compile("\\$[A-Z_{(]|[/\\\\](\\$[a-z]|%\\w+%([/\\\\]|$))");
  private static final Pattern EXPORT = Pattern.compile("export\\s");

  private String endpoints = "";
  private final Map<String, Path> files = new HashMap<>();

  /** Reads lockmgr.env, but not the files that it names. */
  public Profile(Path folder) throws NetException {
    if (folder.toString().isEmpty()) {
      throw NetException.invalid("the profile must be the path of a folder");
    }
    var file = folder.resolve("lockmgr.env").toAbsolutePath().normalize();
    var lines = TextFiles.read("the profile", file).lines().map(String::strip).toList();
    for (int index = 0; index < lines.size(); index++) {
      var line = lines.get(index);
      if (!line.isEmpty() && !line.startsWith("#")) {
        assign(line, file, file + ", line " + (index + 1));
      }
    }
    if (endpoints.isEmpty()) {
      throw NetException.invalid("the profile " + folder + " does not set " + ENDPOINTS);
    }
  }

  /** Returns the directory for the settings of a program, which take precedence. */
  public Directory directoryFor(String ownEndpoints, Credentials own) throws NetException {
    boolean hasContext = own.sslContext() != null;
    return Directory.of(
        ownEndpoints.isEmpty() ? endpoints : ownEndpoints,
        new Credentials(
            own.tls(),
            own.sslContext(),
            hasContext || own.caFile() != null ? own.caFile() : files.get("LOCKMGR_CA"),
            hasContext || own.certFile() != null ? own.certFile() : files.get("LOCKMGR_CERT"),
            hasContext || own.keyFile() != null ? own.keyFile() : files.get("LOCKMGR_KEY"),
            own.token(),
            own.hasToken() ? own.tokenFile() : files.get("LOCKMGR_TOKEN_FILE")));
  }

  private void assign(String line, Path file, String place) throws NetException {
    if (EXPORT.matcher(line).lookingAt()) {
      throw NetException.invalid(place + ": remove export, because no shell reads a profile");
    }
    var parts = ASSIGNMENT.matcher(line);
    if (!parts.matches()) {
      throw NetException.invalid(
          place + ": expected NAME=value or NAME=\"value\", or a comment that begins with #");
    }
    var name = parts.group(1);
    var value = Objects.requireNonNullElse(parts.group(2), parts.group(3));
    if (!NAMES.contains(name)) {
      throw NetException.invalid(place + ": a profile can only set " + String.join(", ", NAMES));
    }
    if (value.indexOf(0xfffd) >= 0) {
      throw NetException.invalid(place + ": not UTF-8; save the file in that encoding");
    }
    if (FOR_SHELL.matcher(value).lookingAt()) {
      throw NetException.invalid(
          place
              + ": the value begins with a space, a quote, ~ or a variable;"
              + " write it plainly and in full");
    }
    if (VARIABLE.matcher(value).find()) {
      throw NetException.invalid(
          place
              + ": the value contains a variable;"
              + " write the path in full, or relative to the profile");
    }
    if (name.equals(ENDPOINTS)) {
      endpoints = value;
      return;
    }
    try {
      files.put(name, value.isEmpty() ? null : file.resolveSibling(value).normalize());
    } catch (InvalidPathException e) {
      throw NetException.invalid(place, e);
    }
  }
}
