package lockmgr.internal.net;

import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The folder with the endpoints and the credentials of a client (C13). An error never has the text
 * of a line, which may be a secret.
 */
public final class Profile {
  private static final String ENDPOINTS = "LOCKMGR_ENDPOINTS";
  private static final List<String> NAMES =
      List.of(ENDPOINTS, "LOCKMGR_CA", "LOCKMGR_CERT", "LOCKMGR_KEY", "LOCKMGR_TOKEN_FILE");
  private static final String IN_QUOTES = "(\"[^\"]*\"|'[^']*'|“.*?”|‘.*?’)";
  private static final String NOT_UTF_8 = ": not UTF-8; save the file in that encoding";

  private record Value(String text, String place) {
    NetException invalid(String problem) {
      return NetException.invalid(place + ": \"" + text + "\" " + problem);
    }
  }

  private final String endpoints;
  private final Map<String, Path> files = new HashMap<>();

  /** Reads lockmgr.env, but not the files that it names. */
  public Profile(Path folder) throws NetException {
    if (folder.toString().isEmpty()) {
      throw NetException.invalid("the profile must be the path of a folder");
    }
    var file = folder.resolve("lockmgr.env").toAbsolutePath().normalize();
    var values = valuesIn(file);
    var listed = values.remove(ENDPOINTS);
    for (var entry : values.entrySet()) {
      var path = pathIn(entry.getValue());
      try {
        files.put(entry.getKey(), path.isEmpty() ? null : file.resolveSibling(path).normalize());
      } catch (InvalidPathException e) {
        throw NetException.invalid(entry.getValue().place(), e);
      }
    }
    if (listed == null || listed.text().isEmpty()) {
      throw NetException.invalid("the profile " + folder + " does not set " + ENDPOINTS);
    }
    endpoints = listed.text();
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

  private static Map<String, Value> valuesIn(Path file) throws NetException {
    var values = new HashMap<String, Value>();
    var lines = TextFiles.read("the profile", file).split("\r*\n|\r");
    for (int index = 0; index < lines.length; index++) {
      var line = trimmed(lines[index]);
      if (line.isEmpty() || line.startsWith("#") || line.startsWith(";")) {
        continue;
      }
      var place = file + ", line " + (index + 1);
      if (line.indexOf(0) >= 0) {
        throw NetException.invalid(place + NOT_UTF_8);
      }
      var parts = matcher("(?:export\\s+)?([A-Za-z_][A-Za-z_0-9]*)\\s*=(.*)", line);
      if (!parts.matches()) {
        throw NetException.invalid(
            place + ": expected NAME=value, or a comment that begins with #");
      }
      var name = parts.group(1);
      var value = valueIn(parts.group(2), place + ": " + name);
      if (value.text().indexOf(0xfffd) >= 0) {
        throw NetException.invalid(place + NOT_UTF_8);
      }
      if (!NAMES.contains(name)) {
        throw NetException.invalid(
            value.place() + ": a profile can only set " + String.join(", ", NAMES));
      }
      values.put(name, value);
    }
    return values;
  }

  private static Value valueIn(String written, String place) throws NetException {
    var quoted = matcher("\\s*" + IN_QUOTES + "(?:\\s+#.*)?", written);
    if (quoted.matches()) {
      return new Value(unquoted(quoted.group(1)), place);
    }
    var bare = trimmed(matcher("\\s#.*", written).replaceFirst(""));
    if (matcher("^[\"'“‘]|\\\\$", bare).find()) {
      throw NetException.invalid(place + ": write the value and its quotes on one line");
    }
    return new Value(bare, place);
  }

  /** Understands or refuses a path that was written for a shell. */
  private static String pathIn(Value value) throws NetException {
    boolean isQuoted = matcher(IN_QUOTES, value.text()).matches();
    var path = isQuoted ? unquoted(value.text()) : value.text();
    if (matcher("^[\"'`“”‘’]|^[^\"'“‘]*[\"'”’]$", path).find()) {
      throw value.invalid("has a quote that does not enclose the path; write it without quotes");
    }
    if (!isQuoted && matcher("\\s#(\\s|$)", path).find()) {
      throw value.invalid("contains a comment; put the comment on its own line");
    }
    if (matcher("(^|[/\\\\])\\$[A-Za-z_]|\\$[{(]|^%[A-Za-z_0-9]+%", path).find()) {
      throw value.invalid("contains a variable that no shell has replaced; write the full path");
    }
    if (matcher("^~[^/\\\\]", path).find()) {
      throw value.invalid("begins with the home directory of another user; write the full path");
    }
    if (!path.startsWith("~")) {
      return path;
    }
    for (var variable : List.of("HOME", "USERPROFILE")) {
      var home = System.getenv(variable);
      if (home != null && !home.isEmpty()) {
        return home + path.substring(1);
      }
    }
    throw value.invalid("begins with ~, but HOME is not set; write the full path");
  }

  private static String unquoted(String text) {
    return trimmed(text.substring(1, text.length() - 1));
  }

  /** {@link String#strip} would leave the no-break spaces that come with text from a web page. */
  private static String trimmed(String text) {
    return matcher("^\\s+|\\s+$", text).replaceAll("");
  }

  private static Matcher matcher(String pattern, String text) {
    return Pattern.compile(pattern, Pattern.UNICODE_CHARACTER_CLASS).matcher(text);
  }
}
