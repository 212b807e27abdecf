// The endpoints that a program lists, and how each is reached: with TLS or without, directly or through a proxy.

package lockmgr

import (
	"net"
	"regexp"
	"strconv"
	"strings"
)

type hostPort struct {
	host string
	port uint16
}

func (a hostPort) String() string { return net.JoinHostPort(a.host, strconv.Itoa(int(a.port))) }

func parsePort(text string) (port uint16, isValid bool) {
	number, err := strconv.ParseUint(text, 10, 16)
	return uint16(number), err == nil && number != 0
}

type endpoint struct {
	node          hostPort
	proxy         *proxy // Nil for a direct connection.
	usesTLS       bool
	needsLoopback bool // The connection has a token that must not leave this machine.
}

// firstHop is where the TCP connection goes.
func (e endpoint) firstHop() hostPort {
	if e.proxy != nil {
		return e.proxy.hostPort
	}
	return e.node
}

func (e endpoint) String() string {
	if e.proxy != nil {
		return e.node.String() + " through " + e.proxy.String()
	}
	return e.node.String()
}

var endpointPattern = regexp.MustCompile(`^(?:(https?)://)?((\[[\w:.%]+\]|[^\s:/\[\]]+):(\d+))/*$`)

func (c *Config) parseEndpoints(list string) ([]endpoint, *Error) {
	var endpoints []endpoint
	for text := range strings.SplitSeq(list, ",") {
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		parsed, err := c.parseEndpoint(text)
		if err != nil {
			return nil, err
		}
		endpoints = append(endpoints, parsed)
	}
	if endpoints == nil {
		return nil, newError(ErrInvalid, "endpoints must name at least one host:port")
	}
	return endpoints, nil
}

func (c *Config) parseEndpoint(text string) (endpoint, *Error) {
	match := endpointPattern.FindStringSubmatch(text)
	if match == nil {
		return endpoint{}, newError(ErrInvalid, "endpoint %q must be host:port", text)
	}
	scheme, address := match[1], match[2]
	port, isValid := parsePort(match[4])
	if !isValid {
		return endpoint{}, newError(ErrInvalid, "the port of %s must be from 1 to 65535", address)
	}
	e := endpoint{node: hostPort{strings.Trim(match[3], "[]"), port}}
	e.usesTLS = scheme == "https" || scheme == "" && (c.TLS != nil || c.CAFile+c.CertFile+c.KeyFile != "")
	e.needsLoopback = c.Token+c.TokenFile != "" && !e.usesTLS && scheme == ""
	if e.needsLoopback && !isLoopback(e.node.host) {
		return endpoint{}, exposedTokenError(e.node)
	}
	e.proxy = proxyFor(e.node)
	return e, nil
}

func exposedTokenError(node hostPort) *Error {
	return newError(ErrInvalid, "a token must not be sent to %[1]s without encryption: "+
		"use https://%[1]s, or http://%[1]s if the network encrypts the connection", node)
}
