package lockmgr.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import org.junit.jupiter.api.Test;

class RelayTest {
  @Test
  void whatIsSentDuringTheCutNeverArrives() throws IOException {
    var host = InetAddress.getByName("127.0.0.1");
    try (var node = new ServerSocket(0, 0, host);
        var relay = new Relay(new InetSocketAddress(host, node.getLocalPort()));
        var client = new Socket(host, Integer.parseInt(relay.endpoint().split(":")[1]));
        var accepted = node.accept()) {
      client.getOutputStream().write(1);
      assertEquals(1, accepted.getInputStream().read());
      relay.setCut(true);
      client.getOutputStream().write(2);
      relay.setCut(false);
      assertEquals(-1, accepted.getInputStream().read());
    }
  }
}
