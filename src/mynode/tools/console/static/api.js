// Calls of the console's server; see console/server.py.

const RECONNECT_MS = 1000;

async function call(path, options) {
  const response = await fetch(path, options).catch(() => {
    throw new Error("The console does not answer.");
  });
  const text = await response.text();
  if (response.ok) return text;
  if (response.headers.get("content-type") !== "application/json") throw new Error(text);
  const { error, hint } = JSON.parse(text);
  throw new Error([error, hint].filter(Boolean).join(". "));
}

export const get = (path) => call(path);
export const post = async (path, body) => JSON.parse(await call(path, { method: "POST", body: JSON.stringify(body) }));

// Calls `handlers[name](data)` for each event, and `onBroken(words)` when the connection breaks; then connects again.
// Returns a function that sends an order. No order is kept for a later connection.
export function connect(handlers, onBroken) {
  let socket;
  function open() {
    socket = new WebSocket(`${location.origin.replace(/^http/, "ws")}/api/page`);
    socket.onmessage = ({ data }) => {
      const [name, content] = JSON.parse(data);
      handlers[name](content);
    };
    socket.onclose = async () => {
      onBroken("The console does not answer. This page connects again when it is back.");
      const response = await fetch("/", { method: "HEAD", cache: "no-store" }).catch(() => null);
      if (response?.status === 403) onBroken("The console was started again. Open the new address that it has printed.");
      else setTimeout(open, RECONNECT_MS);
    };
  }
  open();
  return (order) => socket.send(JSON.stringify(order));
}
