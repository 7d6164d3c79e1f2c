/**
 * Checks which users can modify the files and directories that the agent relies on. This matters
 * because the agent runs the commands in its configuration as root and trusts the contents of its
 * directories.
 */

/** An unsafe owner or mode of a file or directory, with the fix, in one line. */
export interface PermissionProblem {
  /** The severity is `error` if every local user can modify the path. */
  readonly severity: "error" | "warning";
  readonly text: string;
}

const STICKY = 0o1000;

/**
 * Checks the owner and mode of each path that exists. The keys of `paths` describe them in
 * messages.
 */
export function permissionProblems(
  paths: Readonly<Record<string, string>>,
  user = Deno.uid() ?? 0,
): PermissionProblem[] {
  return Object.entries(paths).flatMap(([name, path]) => {
    const found = permissionProblemOf(name, path, user);
    return found === undefined ? [] : [found];
  });
}

function permissionProblemOf(
  name: string,
  path: string,
  user: number,
): PermissionProblem | undefined {
  let info: Deno.FileInfo;
  try {
    info = Deno.statSync(path);
  } catch {
    // A missing or inaccessible path is reported by the code that needs it.
    return undefined;
  }
  const mode = info.mode ?? 0;
  // Skip devices and pipes, through which a user may pass the text deliberately.
  if (!info.isFile && !info.isDirectory) return undefined;
  if ((mode & 0o002) !== 0) {
    // In a sticky directory, such as /tmp or a tmpfs without a mode, existing files are safe, but
    // other users can create files first.
    const isSticky = info.isDirectory && (mode & STICKY) !== 0;
    const may = isSticky ? "add files to" : "change";
    const text = `${path}: any local user can ${may} ${name}; ` +
      (isSticky
        ? "use a directory that only the agent's user can write to"
        : `run "chmod o-w ${path}"`);
    return { severity: isSticky ? "warning" : "error", text };
  }
  if (info.uid === null || info.uid === 0 || info.uid === user) return undefined;
  const text = `${path}: user ${info.uid} owns ${name} and could use that to control the agent; ` +
    `run "chown ${user} ${path}"`;
  return { severity: "warning", text };
}
