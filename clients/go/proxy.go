// Decides whether an endpoint is reached through an HTTP proxy, and opens the tunnel. The clients of all languages have
// these rules, which differ from those of gRPC and net/http. No error contains the password of a proxy.

package lockmgr

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
)

// The most bytes in the response to CONNECT.
const proxyResponseMax = 64 << 10

type proxy struct {
	hostPort
	variable  string
	user      *url.Userinfo
	isInvalid bool   // The variable names no HTTP proxy, so each attempt fails.
	next      *proxy // What the client tries if this one fails. Nil for a direct connection.
}

func (p *proxy) String() string {
	if p.isInvalid {
		return "the proxy in " + p.variable
	}
	return fmt.Sprintf("the proxy %s (%s)", p.hostPort, p.variable)
}

// proxyFor returns the first proxy to try, or nil for a direct connection.
func proxyFor(node hostPort) (first *proxy) {
	exceptions := cmp.Or(variable("no_grpc_proxy"), variable("no_proxy"), variable("NO_PROXY"))
	entries := strings.Split(strings.ToLower(strings.Join(strings.Fields(exceptions), "")), ",")
	if isLoopback(node.host) || slices.ContainsFunc(entries, node.matches) {
		return nil
	}
	last, seen := &first, map[string]bool{"": true}
	for _, name := range []string{"grpc_proxy", "https_proxy", "HTTPS_PROXY", "http_proxy"} {
		if text := variable(name); !seen[text] {
			seen[text] = true
			*last = parseProxy(name, text)
			last = &(*last).next
		}
	}
	return first
}

func parseProxy(name, text string) *proxy {
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	// An @ behind the host shows that a password with / or # was mistaken for the port.
	u, err := url.Parse(text)
	if err == nil && u.Scheme == "http" && u.Hostname() != "" && !strings.Contains(u.Path+u.RawQuery+u.Fragment, "@") {
		if port, isValid := parsePort(cmp.Or(u.Port(), "80")); isValid {
			return &proxy{hostPort: hostPort{u.Hostname(), port}, variable: name, user: u.User}
		}
	}
	return &proxy{variable: name, isInvalid: true}
}

func variable(name string) string { return strings.TrimSpace(os.Getenv(name)) }

// isLoopback reports whether a name or an address stands for this machine.
func isLoopback(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap().IsLoopback() || ip.Unmap().IsUnspecified()
	}
	return isInDomain(host, "localhost")
}

func isInDomain(host, domain string) bool {
	return strings.HasSuffix("."+strings.TrimSuffix(strings.ToLower(host), "."), "."+strings.TrimSuffix(domain, "."))
}

// matches reports whether an entry of no_proxy, in lower case, covers the address.
func (a hostPort) matches(entry string) bool {
	if host, text, err := net.SplitHostPort(entry); err == nil {
		if port, _ := parsePort(text); port != a.port {
			return false
		}
		entry = host
	}
	if entry == "*" {
		return true
	}
	ip, err := netip.ParseAddr(a.host)
	if err != nil {
		domain := strings.TrimPrefix(strings.TrimPrefix(entry, "*."), ".")
		return domain != "" && isInDomain(a.host, domain)
	}
	ip = ip.Unmap().WithZone("")
	if prefix, err := netip.ParsePrefix(entry); err == nil {
		return prefix.Contains(ip)
	}
	other, err := netip.ParseAddr(strings.Trim(entry, "[]"))
	return err == nil && other.Unmap().WithZone("") == ip
}

// tunnel turns a connection to the proxy into one to the node (RFC 9110 §9.3.6). If that fails, it closes it.
func (p *proxy) tunnel(ctx context.Context, connection net.Conn, node hostPort) (_ net.Conn, err error) {
	stop := context.AfterFunc(ctx, func() { connection.Close() })
	defer func() {
		if !stop() {
			err = ctx.Err()
		} else if err != nil {
			connection.Close()
		}
	}()
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Host: node.String()}, Header: http.Header{}}
	if p.user != nil {
		password, _ := p.user.Password()
		proof := base64.StdEncoding.EncodeToString([]byte(p.user.Username() + ":" + password))
		request.Header.Set("Proxy-Authorization", "Basic "+proof)
	}
	if err := request.Write(connection); err != nil {
		return nil, err
	}
	reader := bufio.NewReader(io.LimitReader(connection, proxyResponseMax))
	response, err := http.ReadResponse(reader, request)
	if err != nil {
		return nil, errors.New("the proxy sent no valid HTTP response")
	}
	if status := response.StatusCode; status/100 != 2 {
		return nil, fmt.Errorf("the proxy responded with %d %s", status, http.StatusText(status))
	}
	// The first bytes of the node may have arrived together with the response.
	return &tunnel{connection, io.MultiReader(io.LimitReader(reader, int64(reader.Buffered())), connection)}, nil
}

type tunnel struct {
	net.Conn
	reader io.Reader
}

func (t *tunnel) Read(buffer []byte) (int, error) { return t.reader.Read(buffer) }
