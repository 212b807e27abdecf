// Reads a profile: the folder with the endpoints and the credentials of a client (C13). An error never has the text of
// a line, which may be a secret.

package lockmgr

import (
	"cmp"
	"crypto/tls"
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

var (
	profileNames = []string{"LOCKMGR_ENDPOINTS", "LOCKMGR_CA", "LOCKMGR_CERT", "LOCKMGR_KEY", "LOCKMGR_TOKEN_FILE"}

	lineEnd    = regexp.MustCompile(`\r\n|\r|\n`)
	assignment = regexp.MustCompile(`^(\w+)=(?:"([^"]*)"|([^"]*?))(?:[ \t]+#.*)?$`)
	forShell   = regexp.MustCompile(`^[\s\pZ'\x60“‘~$%]`)
	unexpanded = regexp.MustCompile(`\$[A-Z_{(]|[/\\](\$[a-z]|%\w+%([/\\]|$))`)
	exported   = regexp.MustCompile(`^export\s`)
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
	values := map[string]string{}
	for index, line := range lineEnd.Split(string(content), -1) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		name, value, problem := parseAssignment(line)
		if problem != "" {
			return nil, newError(ErrInvalid, "%s, line %d: %s", file, index+1, problem)
		}
		if name != "LOCKMGR_ENDPOINTS" && value != "" && !filepath.IsAbs(value) {
			value = filepath.Join(filepath.Dir(file), value)
		}
		values[name] = value
	}
	if values["LOCKMGR_ENDPOINTS"] == "" {
		return nil, newError(ErrInvalid, "the profile %s does not set LOCKMGR_ENDPOINTS", folder)
	}
	return values, nil
}

func parseAssignment(line string) (name, value, problem string) {
	if exported.MatchString(line) {
		return "", "", "remove export, because no shell reads a profile"
	}
	parts := assignment.FindStringSubmatch(line)
	if parts == nil {
		return "", "", `expected NAME=value or NAME="value", or a comment that begins with #`
	}
	switch name, value = parts[1], parts[2]+parts[3]; {
	case !slices.Contains(profileNames, name):
		problem = "a profile can only set " + strings.Join(profileNames, ", ")
	case strings.ContainsRune(value, '\uFFFD'):
		problem = "not UTF-8; save the file in that encoding"
	case forShell.MatchString(value):
		problem = "the value begins with a space, a quote, ~ or a variable; write it plainly and in full"
	case unexpanded.MatchString(value):
		problem = "the value contains a variable; write the path in full, or relative to the profile"
	}
	return name, value, problem
}
