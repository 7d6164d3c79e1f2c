import assert from "node:assert/strict";
import { permissionProblems } from "../../src/config/secrets/trust.ts";

Deno.test("a world-writable path is an error, and one that another user owns is a warning", () => {
  const directory = Deno.makeTempDirSync({ prefix: "bascule-trust-" });
  const file = `${directory}/bascule.toml`;
  const look = (path: string, user?: number) =>
    permissionProblems({ "the configuration": path }, user);
  try {
    Deno.writeTextFileSync(file, "");
    Deno.chmodSync(file, 0o644);
    assert.deepEqual(look(file), []);
    assert.deepEqual(look(`${directory}/absent`), []);
    assert.deepEqual(look("/dev/null"), []);
    Deno.chmodSync(file, 0o666);
    assert.deepEqual(look(file), [{
      severity: "error",
      text: `${file}: any local user can change the configuration; run "chmod o-w ${file}"`,
    }]);
    // In a sticky directory such as /tmp, users cannot delete each other's files.
    Deno.chmodSync(directory, 0o1777);
    assert.deepEqual(look(directory).map(({ severity }) => severity), ["warning"]);
    // The sticky bit gives no protection on a regular file.
    Deno.chmodSync(file, 0o1666);
    assert.deepEqual(look(file).map(({ severity }) => severity), ["error"]);
    Deno.chmodSync(file, 0o644);
    if (Deno.uid() !== 0) return;
    Deno.chownSync(file, 1234, 1234);
    const [found] = look(file, 0);
    assert.equal(found?.severity, "warning");
    assert.match(found.text, /user 1234 owns the configuration and could use that .*chown 0 /);
    assert.deepEqual(look(file, 1234), []);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});
