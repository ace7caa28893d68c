// A relay of TCP between clients and a node, which can freeze or die.
import { once } from "node:events";
import { connect, createServer } from "node:net";

/** Counts the connections, and stands in for a failed node. */
export class Relay {
  /** The connections of clients that are open. */
  sockets = new Set();
  /** How many there have been. */
  accepted = 0;
  /** It accepts connections, and forwards nothing. */
  isFrozen = false;

  /**
   * Starts the relay at a free port.
   * @param {string} node
   */
  async start(node) {
    const target = new URL(node);
    this.server = createServer((near) => {
      const far = connect(Number(target.port), target.hostname);
      this.accepted++;
      this.sockets.add(near);
      near.on("close", () => this.sockets.delete(near));
      for (const [from, to] of [[near, far], [far, near]]) {
        from.on("data", (bytes) => this.isFrozen || to.write(bytes));
        from.on("error", () => undefined).on("close", () => to.destroy());
      }
    }).listen(0, "127.0.0.1");
    await once(this.server, "listening");
    this.url = `${target.protocol}//${target.hostname}:${this.server.address().port}`;
    return this;
  }

  /** Ends all connections, and refuses new ones. */
  kill() {
    this.server.close();
    for (const socket of this.sockets) socket.destroy();
  }
}
