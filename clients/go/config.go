// The settings of a client: their defaults, their checks, and the credentials that they describe.

package lockmgr

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
)

// Config has the settings of a [Client]. The zero value of each field selects its default.
// Files are read again for every new connection.
type Config struct {
	Owner          string        // The name that others see as the holder. Default: host/pid.
	Metadata       any           // A string, or a value that is stored as JSON. Default: host, pid and version.
	TTL            time.Duration // How long the service keeps the locks without a renewal. Default: 10 s.
	ConnectTimeout time.Duration // How long Connect tries. Default: 10 s, or until all endpoints have refused.
	RequestTimeout time.Duration // The timeout of calls that do not wait for a lock. Default: 10 s.
	Logger         *slog.Logger  // Default: slog.Default().

	TLS               *tls.Config // Turns on TLS, as do CAFile, CertFile and an endpoint with https://.
	CAFile            string      // The certificate authorities of the nodes. Default: those of the system.
	CertFile, KeyFile string      // The certificate of the client, and its private key.
	Token, TokenFile  string      // The token that proves who the client is, or the path of its file.
}

const (
	defaultTimeout = 10 * time.Second
	spanMax        = math.MaxInt32 * time.Millisecond
)

// complete fills in the defaults, and checks the result. Metadata becomes a string.
func (c *Config) complete() *Error {
	host, _ := os.Hostname() // The name is only for display.
	c.Owner = cmp.Or(c.Owner, fmt.Sprintf("%s/%d", host, os.Getpid()))
	c.TTL = cmp.Or(c.TTL, 10*time.Second)
	c.RequestTimeout = cmp.Or(c.RequestTimeout, defaultTimeout)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if c.Metadata == nil {
		c.Metadata = map[string]any{"host": host, "pid": os.Getpid(), "version": Version}
	}
	if c.Token != "" && c.TokenFile != "" {
		return newError(ErrInvalid, "Token and TokenFile cannot be combined")
	}
	// The program may change its working directory before the files are read again.
	for _, path := range []*string{&c.CAFile, &c.CertFile, &c.KeyFile, &c.TokenFile} {
		if *path != "" {
			absolute, err := filepath.Abs(*path)
			if err != nil {
				return newError(ErrInvalid, "cannot find %q in the working directory: %w", *path, err)
			}
			*path = absolute
		}
	}
	var err *Error
	c.Metadata, err = encodeMetadata(c.Metadata)
	return cmp.Or(err,
		checkText("Owner", c.Owner, 1, 512),
		checkRange("TTL", c.TTL, time.Second, spanMax),
		checkRange("ConnectTimeout", c.ConnectTimeout, 0, spanMax),
		checkRange("RequestTimeout", c.RequestTimeout, time.Millisecond, spanMax))
}

var tokenPattern = regexp.MustCompile(`^[!-~]+$`)

// readFile skips the byte order mark that editors on Windows write. Files that were joined have one in each part.
// Windows PowerShell writes UTF-16.
func readFile(path string) ([]byte, error) {
	content, err := os.ReadFile(path)
	if err == nil {
		content, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), content)
	}
	return bytes.ReplaceAll(content, []byte("\uFEFF"), nil), err
}

var pemEnd = regexp.MustCompile(`(-----END [A-Z0-9 ]+-----)([^\r\n])`)

// readPEM separates files that were joined without a line break. Package pem would skip the blocks on both sides.
func readPEM(path string) ([]byte, error) {
	content, err := readFile(path)
	return pemEnd.ReplaceAll(content, []byte("$1\n$2")), err
}

func (c *Config) headers() (metadata.MD, *Error) {
	token := c.Token
	if c.TokenFile != "" {
		content, err := readFile(c.TokenFile)
		if err != nil {
			return nil, newError(ErrInvalid, "cannot read TokenFile: %w", err)
		}
		token = string(content)
	} else if token == "" {
		return nil, nil
	}
	if token = strings.TrimSpace(token); !tokenPattern.MatchString(token) {
		return nil, newError(ErrInvalid, "Token or TokenFile must contain one token of ASCII characters")
	}
	return metadata.Pairs("authorization", "Bearer "+token), nil
}

func (c *Config) transport(to endpoint) (credentials.TransportCredentials, *Error) {
	if !to.usesTLS {
		return insecure.NewCredentials(), nil
	}
	config := cmp.Or(c.TLS.Clone(), &tls.Config{})
	catchPanics(config)
	if c.CAFile != "" {
		content, err := readPEM(c.CAFile)
		if err != nil {
			return nil, newError(ErrInvalid, "cannot read CAFile: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(content) {
			return nil, newError(ErrInvalid, "CAFile must contain a certificate in PEM format: %s", c.CAFile)
		}
	}
	if c.CertFile+c.KeyFile != "" {
		cert, certErr := readPEM(c.CertFile)
		key, keyErr := readPEM(c.KeyFile)
		pair, pairErr := tls.X509KeyPair(cert, key)
		if err := cmp.Or(certErr, keyErr, pairErr); err != nil {
			return nil, newError(ErrInvalid, "cannot load CertFile %q with KeyFile %q: %w", c.CertFile, c.KeyFile, err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return credentials.NewTLS(config), nil
}

// catchPanics lets a panic fail one handshake. In the goroutine of gRPC, it would end the process.
func catchPanics(config *tls.Config) {
	if get := config.GetClientCertificate; get != nil {
		config.GetClientCertificate = func(info *tls.CertificateRequestInfo) (_ *tls.Certificate, err error) {
			defer catch("TLS.GetClientCertificate", &err)
			return get(info)
		}
	}
	if verify := config.VerifyPeerCertificate; verify != nil {
		config.VerifyPeerCertificate = func(raw [][]byte, chains [][]*x509.Certificate) (err error) {
			defer catch("TLS.VerifyPeerCertificate", &err)
			return verify(raw, chains)
		}
	}
	if verify := config.VerifyConnection; verify != nil {
		config.VerifyConnection = func(state tls.ConnectionState) (err error) {
			defer catch("TLS.VerifyConnection", &err)
			return verify(state)
		}
	}
}
