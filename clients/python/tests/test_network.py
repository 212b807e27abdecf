"""What the Python client does instead of gRPC: look-ups, the choice of a proxy, and the certificate authorities.

LOCKMGR_ENDPOINTS names a running node, and LOCKMGR_TLS_ENDPOINT one with a certificate for locks.example.com and
127.0.0.1. LOCKMGR_CA, LOCKMGR_CERT and LOCKMGR_KEY are the files for it. `npm run interop -- python` starts both.
"""

import base64
import json
import os
import re
import select
import socket
import socketserver
import sys
import tempfile
import time
import unittest
import uuid
from contextlib import suppress
from pathlib import Path
from threading import Thread
from typing import Any
from unittest.mock import patch

import lockmgr
from lockmgr._proxies import proxy_for

PORT, TLS_PORT = (int(os.environ[name].split(":")[1]) for name in ("LOCKMGR_ENDPOINTS", "LOCKMGR_TLS_ENDPOINT"))
CA, CERT, KEY = (os.environ[f"LOCKMGR_{name}"] for name in ("CA", "CERT", "KEY"))
PATIENCE = 150


class Relay(socketserver.ThreadingTCPServer):
    """Relays to a node. As a proxy, it first reads a CONNECT request."""

    daemon_threads = True
    delay = 0.0
    """Before it relays a new connection."""

    def __init__(self, address: tuple[str, int], node_port: int, *, is_proxy: bool = False) -> None:
        super().__init__(address, socketserver.BaseRequestHandler)
        self.port, self.node_port, self.is_proxy = self.server_address[1], node_port, is_proxy
        self.requests: list[bytes] = []
        self.clients: list[socket.socket] = []
        Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def finish_request(self, client: Any, _: object) -> None:
        self.clients.append(client)
        time.sleep(self.delay)
        with suppress(OSError), socket.create_connection(("127.0.0.1", self.node_port)) as node:
            if self.is_proxy:
                self.requests.append(client.recv(65_536))
                client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            while chunk := (source := select.select([client, node], [], [])[0][0]).recv(65_536):
                (node if source is client else client).sendall(chunk)

    def cut(self) -> None:
        for client in self.clients.copy():
            with suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

    def server_close(self) -> None:
        self.shutdown()
        super().server_close()
        self.cut()


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        others = {name: value for name, value in os.environ.items() if not re.search("(?i)_proxy$|^(GRPC|SSL)_", name)}
        self.enterContext(patch.dict(os.environ, others, clear=True, TEST_NAMES=str(self.folder / "names")))
        self.enterContext(patch("sys.path", [str(Path(__file__).parent / "resolver"), *sys.path]))
        self.enterContext(patch("lockmgr._process._KEEPER", "keeper_with_names"))
        self.set_names({"locks.example.com": ["127.0.0.1"], "other.test": ["127.0.0.1"]})

    def set_names(self, names: dict[str, list[str]]) -> None:
        (self.folder / "next").write_text(json.dumps(names))
        (self.folder / "next").replace(self.folder / "names")

    def connect(self, endpoints: str, **options: Any) -> lockmgr.Client:
        patient: Any = {"ttl": 300, "connect_timeout": PATIENCE, "request_timeout": PATIENCE}
        return self.enterContext(lockmgr.connect(endpoints, **patient | options))

    def assert_works(self, client: lockmgr.Client) -> None:
        self.assertEqual(client.acquire(uuid.uuid4().hex, wait=PATIENCE).state, "held")


class Names(Case):
    def test_a_look_up_may_take_longer_than_an_attempt(self) -> None:
        os.environ["TEST_NAMES_DELAY"] = "1.5"
        self.connect(f"locks.example.com:{PORT}", ttl=4)

    def test_a_look_up_that_hangs_is_named_and_does_not_delay_other_endpoints(self) -> None:
        os.environ["TEST_NAMES_DELAY"] = "1000"
        with self.assertRaisesRegex(lockmgr.LockError, "UNREACHABLE: .*resolving the name other.test takes too long"):
            self.connect(f"other.test:{PORT}", connect_timeout=0.001)
        self.assert_works(self.connect(f"other.test:{PORT},127.0.0.1:{PORT},"))

    @unittest.skipUnless(sys.platform == "linux", "needs several loopback addresses")
    def test_a_client_tries_all_addresses_and_resolves_again_and_keeps_the_last_known_ones(self) -> None:
        with Relay(("127.0.0.2", 0), PORT) as old:
            new = self.enterContext(Relay(("127.0.0.3", old.port), PORT))
            self.enterContext(socket.create_server(("127.0.0.4", old.port)))  # It never responds.
            self.set_names({"locks.test": ["127.0.0.4", "127.0.0.2"]})
            client = self.connect(f"locks.test:{old.port}", ttl=8)
            self.set_names({"locks.test": ["127.0.0.3"]})
            self.enterContext(self.assertLogs("lockmgr"))
        self.assert_works(client)
        self.set_names({})
        new.cut()
        self.assert_works(client)

    @unittest.skipUnless(sys.platform == "linux", "needs several loopback addresses")
    def test_a_handshake_may_take_longer_than_a_gap_although_each_look_up_returns_another_address(self) -> None:
        first = self.enterContext(Relay(("127.0.0.2", 0), PORT))
        second = self.enterContext(Relay(("127.0.0.3", first.port), PORT))
        first.delay = second.delay = 2
        os.environ["TEST_NAMES_IN_TURN"] = "1"
        self.set_names({"locks.test": ["127.0.0.2", "127.0.0.3"]})
        self.connect(f"locks.test:{first.port}", ttl=8)

    def test_a_name_of_this_machine_only_leads_to_loopback(self) -> None:
        self.set_names({"localhost": ["224.0.0.1"]})  # TCP rejects a multicast address without sending anything.
        self.assert_works(self.connect(f"localhost:{PORT}", token="secret"))


class Proxies(Case):
    def test_a_proxy_gets_the_name_and_the_password_and_tls_checks_the_name(self) -> None:
        proxy = self.enterContext(Relay(("127.0.0.1", 0), TLS_PORT, is_proxy=True))
        self.set_names({"proxy.test": ["127.0.0.1"]})
        # gRPC itself would take "ample.com" as a match.
        os.environ.update(HTTPS_PROXY=f"me:p%40ss@proxy.test:{proxy.port}", no_proxy="ample.com")
        self.assert_works(
            self.connect("locks.example.com:9", tls=lockmgr.Tls(ca_file=CA, cert_file=CERT, key_file=KEY))
        )
        self.assertRegex(proxy.requests[0], rb"^CONNECT locks.example.com:9 ")
        self.assertIn(b"Basic " + base64.b64encode(b"me:p@ss"), proxy.requests[0])

    def test_loopback_uses_no_proxy(self) -> None:
        proxy = self.enterContext(Relay(("127.0.0.1", 0), PORT, is_proxy=True))
        os.environ["http_proxy"] = f"http://127.0.0.1:{proxy.port}"
        self.connect(f"127.0.0.1:{PORT}", token="secret")
        self.assertEqual(proxy.clients, [])

    def test_errors_name_the_proxy_but_not_its_password(self) -> None:
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        proxy = f"127.0.0.1:{closed.getsockname()[1]}"
        for url, text in [
            (f"http://me:secret@{proxy}", f"UNREACHABLE: .*the proxy {proxy} .from grpc_proxy"),
            (f"socks5://me:secret@{proxy}", "UNREACHABLE: .*the proxy in grpc_proxy: it must have the form"),
            (f"http://me:1/secret@{proxy}", "UNREACHABLE: .*the proxy in grpc_proxy: it must have the form"),
        ]:
            os.environ["grpc_proxy"] = url
            with self.subTest(url), self.assertRaisesRegex(lockmgr.LockError, text) as raised:
                self.connect(f"other.test:{closed.getsockname()[1]}", connect_timeout=None)
            self.assertNotIn("secret", str(raised.exception))

    def test_the_exceptions(self) -> None:
        for host, exceptions, is_direct in [
            *(
                (host, "", True)
                for host in ("LocalHost.", "a.localhost", "127.1", "0.0.0.0", "[::]", "[::ffff:7f00:1]")
            ),
            *(("a.b.test", entry, True) for entry in ("*", "x, B.test", ".b.test", "*.a.b.test", "b.test:9")),
            *(("a.b.test", entry, False) for entry in (",", ".", "est", "b.test:8", "10.0.0.0/8")),
            *(("10.1.2.3", entry, True) for entry in ("10.1.2.3", "10.1.2.3:9", "10.0.0.1/8", "10.0.0.0/8:9")),
            *(("10.1.2.3", entry, False) for entry in ("2.3", "10.0.0.0/16", "10.0.0.0/99", "::/0")),
            *(("[fd00::9]", entry, True) for entry in ("fd00:0::9", "[fd00::9]", "[fd00::9]:9", "fd00::/8")),
        ]:
            with self.subTest(host=host, exceptions=exceptions):
                proxy = proxy_for(f"http://{host}:9", {"http_proxy": "p", "no_proxy": "", "NO_PROXY": exceptions})
                self.assertEqual(proxy is None, is_direct)


class Certificates(Case):
    tls = lockmgr.Tls(cert_file=CERT, key_file=KEY)

    def test_the_authorities_of_the_system_are_trusted_for_names_and_addresses(self) -> None:
        with self.assertRaisesRegex(lockmgr.LockError, "UNREACHABLE: .*(?i:handshake)"):
            self.connect(f"127.0.0.1:{TLS_PORT}", tls=self.tls, connect_timeout=None)
        for host, variable, path in [
            ("127.0.0.1", "SSL_CERT_FILE", CA),
            ("locks.example.com", "SSL_CERT_DIR", os.path.dirname(CA)),
            ("127.0.0.1", "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", CA),
        ]:
            with self.subTest(variable), patch.dict(os.environ, {variable: path}):
                self.assert_works(self.connect(f"{host}:{TLS_PORT}", tls=self.tls))

    def test_a_certificate_for_the_address_does_not_serve_for_another_name(self) -> None:
        os.environ["SSL_CERT_FILE"] = CA
        with self.assertRaisesRegex(lockmgr.LockError, "UNREACHABLE: .*(?i:peer name|hostname verification)"):
            self.connect(f"other.test:{TLS_PORT}", tls=self.tls, connect_timeout=None)

    def test_byte_order_marks_are_skipped_also_in_concatenated_files(self) -> None:
        files = {"ca_file": [CERT, CA], "cert_file": [CERT], "key_file": [CERT, KEY]}
        tls = lockmgr.Tls(**{option: self.folder / option for option in files})
        for encoding in ("utf-8", "utf-16-le"):
            for option, parts in files.items():
                text = "".join("\ufeff" + Path(part).read_text() for part in parts)
                (self.folder / option).write_text(text, encoding)
            self.assert_works(self.connect(f"127.0.0.1:{TLS_PORT}", tls=tls))
