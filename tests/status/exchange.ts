/** Plain TCP connections to a server on this machine. */

/** Sends a text and returns the complete response, or "" if the connection is refused or reset. */
export async function exchange(port: number, text: string): Promise<string> {
  let connection: Deno.TcpConn;
  try {
    connection = await Deno.connect({ hostname: "127.0.0.1", port });
  } catch (error) {
    if (error instanceof Deno.errors.ConnectionRefused) return "";
    throw error;
  }
  try {
    await connection.write(new TextEncoder().encode(text));
    return await readAll(connection);
  } catch {
    return "";
  } finally {
    connection.close();
  }
}

/** Reads until the peer closes the connection. */
export async function readAll(connection: Deno.TcpConn): Promise<string> {
  const bytes = new Uint8Array(64 * 1024);
  const decoder = new TextDecoder();
  for (let text = "";;) {
    const count = await connection.read(bytes);
    if (count === null) return text;
    text += decoder.decode(bytes.subarray(0, count), { stream: true });
  }
}
