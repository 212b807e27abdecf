// Reads a profile: the folder with the endpoints and the credentials of a client (C13). An error never has the text of
// a line, which may be a secret.

package lockmgr

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Profile takes the endpoints and the credentials from a folder that "lockmgr add-principal" has written. Endpoints
// other than "", and whatever the [Config] sets, take precedence.
func Profile(folder string) ConnectOption { return func(c *Client) { c.profile = &folder } }

// useProfile fills in the files that the program has not set, and returns the endpoints of the profile.
func (c *Config) useProfile(folder string) (string, *Error) {
	values, err := readProfile(folder)
	if err != nil {
		return "", err
	}
	own := cmp.Or(c.TLS, &tls.Config{})
	if own.RootCAs == nil {
		c.CAFile = cmp.Or(c.CAFile, values["LOCKMGR_CA"])
	}
	if len(own.Certificates) == 0 && own.GetClientCertificate == nil {
		c.CertFile, c.KeyFile = cmp.Or(c.CertFile, values["LOCKMGR_CERT"]), cmp.Or(c.KeyFile, values["LOCKMGR_KEY"])
	}
	if c.Token == "" {
		c.TokenFile = cmp.Or(c.TokenFile, values["LOCKMGR_TOKEN_FILE"])
	}
	return values["LOCKMGR_ENDPOINTS"], nil
}

const (
	space    = `[\s\v\pZ]`
	inQuotes = `(?:"([^"]*)"|'([^']*)'|“(.*?)”|‘(.*?)’)`
)

var (
	profileNames = []string{"LOCKMGR_ENDPOINTS", "LOCKMGR_CA", "LOCKMGR_CERT", "LOCKMGR_KEY", "LOCKMGR_TOKEN_FILE"}

	lineEnd     = regexp.MustCompile(`\r*\n|\r`)
	assignment  = regexp.MustCompile(`^(?:export` + space + `+)?([A-Za-z_]\w*)` + space + `*=(.*)$`)
	quotedValue = regexp.MustCompile(`^` + space + `*` + inQuotes + `(?:` + space + `+#.*)?$`)
	comment     = regexp.MustCompile(space + `#.*`)
	openValue   = regexp.MustCompile(`^["'“‘]|\\$`)

	quotedPath    = regexp.MustCompile(`^` + inQuotes + `$`)
	strayQuote    = regexp.MustCompile(`^["'\x60“”‘’]|^[^"'“‘]*["'”’]$`)
	commentInPath = regexp.MustCompile(space + `#(` + space + `|$)`)
	shellVariable = regexp.MustCompile(`(^|[/\\])\$[A-Za-z_]|\$[{(]|^%\w+%`)
	otherHome     = regexp.MustCompile(`^~[^/\\]`)
)

// readProfile returns the variables, with absolute paths.
func readProfile(folder string) (map[string]string, *Error) {
	if folder == "" {
		return nil, newError(ErrInvalid, "Profile must be the path of a folder")
	}
	file, err := filepath.Abs(filepath.Join(folder, "lockmgr.env"))
	if err != nil {
		return nil, newError(ErrInvalid, "cannot find %q in the working directory: %w", folder, err)
	}
	content, err := readFile(file)
	if err != nil {
		return nil, newError(ErrInvalid, "cannot read %s (%w); name the folder that contains lockmgr.env", file, err)
	}
	values, places := map[string]string{}, map[string]string{}
	for index, line := range lineEnd.Split(string(content), -1) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		place := fmt.Sprintf("%s, line %d", file, index+1)
		name, value, problem := parseAssignment(line)
		if problem != "" {
			return nil, newError(ErrInvalid, "%s: %s", place, problem)
		}
		values[name], places[name] = value, place
	}
	for _, name := range profileNames[1:] {
		path, problem := resolvePath(filepath.Dir(file), values[name])
		if problem != "" {
			return nil, newError(ErrInvalid, "%s: %s: %q %s", places[name], name, values[name], problem)
		}
		values[name] = path
	}
	if values["LOCKMGR_ENDPOINTS"] == "" {
		return nil, newError(ErrInvalid, "the profile %s does not set LOCKMGR_ENDPOINTS", folder)
	}
	return values, nil
}

func parseAssignment(line string) (name, value, problem string) {
	const notUTF8 = "not UTF-8; save the file in that encoding"
	if strings.ContainsRune(line, 0) {
		return "", "", notUTF8
	}
	parts := assignment.FindStringSubmatch(line)
	if parts == nil {
		return "", "", "expected NAME=value, or a comment that begins with #"
	}
	name, value = parts[1], strings.TrimSpace(comment.ReplaceAllString(parts[2], ""))
	if quoted := quotedValue.FindStringSubmatch(parts[2]); quoted != nil {
		value = strings.TrimSpace(strings.Join(quoted[1:], ""))
	} else if openValue.MatchString(value) {
		return "", "", name + ": write the value and its quotes on one line"
	}
	if strings.ContainsRune(value, '\uFFFD') {
		return "", "", notUTF8
	}
	if !slices.Contains(profileNames, name) {
		return "", "", name + ": a profile can only set " + strings.Join(profileNames, ", ")
	}
	return name, value, ""
}

// resolvePath understands or refuses a path that was written for a shell.
func resolvePath(folder, text string) (path, problem string) {
	path = text
	if quoted := quotedPath.FindStringSubmatch(text); quoted != nil {
		path = strings.TrimSpace(strings.Join(quoted[1:], ""))
	}
	switch {
	case path == "":
		return "", ""
	case strayQuote.MatchString(path):
		return "", "has a quote that does not enclose the path; write it without quotes"
	case path == text && commentInPath.MatchString(path):
		return "", "contains a comment; put the comment on its own line"
	case shellVariable.MatchString(path):
		return "", "contains a variable that no shell has replaced; write the full path"
	case otherHome.MatchString(path):
		return "", "begins with the home directory of another user; write the full path"
	case path[0] == '~':
		home := cmp.Or(os.Getenv("HOME"), os.Getenv("USERPROFILE"))
		if home == "" {
			return "", "begins with ~, but HOME is not set; write the full path"
		}
		path = filepath.Join(home, path[1:])
	}
	if filepath.IsAbs(path) {
		return filepath.Clean(path), ""
	}
	return filepath.Join(folder, path), ""
}
