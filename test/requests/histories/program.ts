/** A managed SDK program. It logs each request, and lets the test decide what it does. */
import { connect as connectSocket } from "node:net";
import { openPeer } from "../../../services/manager/runner/scripted/json-rpc.ts";

export async function runHolder({ connect, managedAgent }, socketPath: string): Promise<void> {
  const session = await connect(managedAgent());
  const socket = connectSocket(socketPath);
  const requests = new Map();
  const test = openPeer(socket, socket, {
    ask: ({ id, to, text }) => requests.get(id).ask(to, text),
    log: ({ text }) => (console.log(text), {}),
  });
  session.onRequest((request) => {
    const { id, text, conversation, requester } = request;
    requests.set(id, request);
    return test.request("handle", { id, text, conversation, requester });
  });
}
