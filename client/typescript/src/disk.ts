// Private files on the machine of the program. Browsers have none, so this module loads the file system only when it is used.

/** The parts of Node.js that this module uses. Deno and Bun have them, too. */
interface System {
  fs: {
    open(path: string, flags: string, mode?: number): Promise<Handle>;
    lstat(path: string): Promise<Status>;
    readdir(path: string): Promise<string[]>;
    readlink(path: string): Promise<string>;
    realpath(path: string): Promise<string>;
    rename(from: string, to: string): Promise<void>;
    truncate(path: string): Promise<void>;
    unlink(path: string): Promise<void>;
  };
  path: { resolve(...parts: string[]): string; dirname(path: string): string; basename(path: string): string };
  crypto: { createHash(algorithm: string): { update(text: string): { digest(encoding: "hex"): string } } };
  process: { geteuid?: () => number; getgroups?: () => number[] };
}

interface Handle {
  stat(): Promise<Status>;
  readFile(encoding: "utf8"): Promise<string>;
  read(into: Uint8Array, offset: number, length: number, position: number): Promise<{ bytesRead: number }>;
  write(from: Uint8Array, offset: number, length: number, position: number): Promise<{ bytesWritten: number }>;
  sync(): Promise<void>;
  close(): Promise<void>;
}

interface Status {
  mode: number;
  uid: number;
  gid: number;
  mtimeMs: number;
  isFile(): boolean;
  isSymbolicLink(): boolean;
}

const maxLinks = 40; // the most symbolic links that are followed to reach a file, as in Linux
const abandoned = 600_000; // A temporary file that is older than this many milliseconds was left by a program that has died.

/**
 * Returns a module of Node.js as `require` does, so that it shows a program's replacements of its functions. `import` is only the fallback,
 * because it evaluates all lazy exports: for node:http it loads the whole code of `fetch`. The name is passed as a variable, so that
 * bundlers for browsers do not try to resolve it.
 */
export async function importBuiltin(name: string) {
  const { process } = globalThis as { process?: { getBuiltinModule?(name: string): unknown } };
  // Jest gives each test a copy of `process`. The built-in module may be the original, whose `env` names the user's real cluster.
  if (name === "node:process" && process?.getBuiltinModule) return process;
  return process?.getBuiltinModule?.(name) ?? (await import(/* webpackIgnore: true */ /* @vite-ignore */ name)).default;
}

async function loadSystem(): Promise<System> {
  try {
    const [fs, path, crypto, process] = await Promise.all(["node:fs/promises", "node:path", "node:crypto", "node:process"].map(importBuiltin));
    return { fs, path, crypto, process };
  } catch (cause) {
    throw new TypeError("a copy can be saved only where there are files, as in Node.js, and not in a browser", { cause });
  }
}

/** Returns the SHA-256 of a text, in hex. */
export async function hashOf(text: string): Promise<string> {
  return (await loadSystem()).crypto.createHash("sha256").update(text).digest("hex");
}

const isMissing = (why: unknown): boolean => (why as { code?: string }).code === "ENOENT";
const ignore = (): undefined => undefined;

/**
 * Follows symbolic links, and returns the absolute path of a regular or missing file. Throws for any other kind of file. The file is later
 * replaced by a rename, which must not replace a link or a device.
 */
async function resolveFile({ fs, path }: System, name: string): Promise<string> {
  let file = path.resolve(name);
  for (let links = 0; links < maxLinks; links++) {
    const folder = await fs.realpath(path.dirname(file));
    file = path.resolve(folder, path.basename(file));
    const status = await fs.lstat(file).catch((why) => (isMissing(why) ? undefined : Promise.reject(why)));
    if (!status || status.isFile()) return file;
    if (!status.isSymbolicLink()) break;
    file = path.resolve(folder, await fs.readlink(file));
  }
  throw new Error("that is not a regular file");
}

async function readStart(handle: Handle, length: number): Promise<string> {
  const start = new Uint8Array(length);
  const { bytesRead } = await handle.read(start, 0, length, 0);
  return new TextDecoder().decode(start.subarray(0, bytesRead));
}

/** Writes a text at a position of a file, and returns its length in bytes. */
async function writeAt(handle: Handle, text: string, position: number): Promise<number> {
  const bytes = new TextEncoder().encode(text);
  for (let done = 0; done < bytes.length; ) done += (await handle.write(bytes, done, bytes.length - done, position + done)).bytesWritten;
  return bytes.length;
}

/** A file that only its owner can read, and that is replaced as a whole. Several programs can use it: the last write wins. */
export class PrivateFile {
  private readonly folder: string;
  private readonly prefix: string; // the prefix of the names of this file's temporary files
  readonly #system: System; // The field is private with "#", so that loggers cannot reach the secrets in `process.env` through it.

  private constructor(
    system: System,
    readonly path: string,
  ) {
    this.#system = system;
    this.folder = system.path.dirname(path);
    this.prefix = `.${system.path.basename(path).slice(0, 50)}.doozer-`;
  }

  /** Returns the `PrivateFile` at the path `name`. The file need not exist, but its folder must. */
  static async find(name: string): Promise<PrivateFile> {
    const system = await loadSystem();
    const path = await resolveFile(system, name).catch((cause: Error) => {
      throw new TypeError(`a copy cannot be saved as ${name}: ${cause.message}`, { cause });
    });
    const file = new PrivateFile(system, path);
    await file.deleteTemporary(abandoned);
    return file;
  }

  private async use<T>(path: string, flags: string, act: (handle: Handle) => Promise<T>): Promise<T> {
    const handle = await this.#system.fs.open(path, flags, 0o600);
    try {
      return await act(handle);
    } finally {
      await handle.close();
    }
  }

  /** Returns the file's text, or only its first `length` bytes, without checking who owns it. Returns "" if the file is missing. */
  peek(length?: number): Promise<string> {
    const read = (handle: Handle) => (length === undefined ? handle.readFile("utf8") : readStart(handle, length));
    return this.use(this.path, "r", read).catch((why) => (isMissing(why) ? "" : Promise.reject(why)));
  }

  /**
   * Returns the file's text. Throws if a user other than root and this program's user may have written the file. The groups of the program
   * are trusted, because Kubernetes lets a pod's fsGroup write all files of a volume.
   */
  read(): Promise<string> {
    return this.use(this.path, "r", async (handle) => {
      const { mode, uid, gid } = await handle.stat();
      const others = this.#system.process.getgroups?.().includes(gid) ? 0o002 : 0o022;
      const own = this.#system.process.geteuid?.(); // Windows has no user ids, so the check is skipped there.
      if (own !== undefined && (mode & others || (uid !== own && uid !== 0))) throw new Error("other users can write it");
      return handle.readFile("utf8");
    });
  }

  /** Replaces the file's content atomically. After an error or a power cut, the file has either the old text or the new one. */
  async replace(parts: Iterable<string>): Promise<void> {
    const { fs, path } = this.#system;
    const temporary = path.resolve(this.folder, this.prefix + Math.random().toString(36).slice(2));
    try {
      await this.use(temporary, "wx", async (handle) => {
        let size = 0;
        for (const part of parts) size += await writeAt(handle, part, size);
        await handle.sync();
      });
      await fs.rename(temporary, this.path);
    } catch (why) {
      await fs.unlink(temporary).catch(ignore);
      throw why;
    }
    await this.syncFolder();
  }

  /**
   * Passes the first `length` bytes of the file to `edit`. If `edit` returns a text, that text overwrites the beginning of the file. The
   * write is not synced to disk.
   */
  editStart(length: number, edit: (start: string) => string | undefined): Promise<void> {
    return this.use(this.path, "r+", async (handle) => {
      const edited = edit(await readStart(handle, length));
      if (edited !== undefined) await writeAt(handle, edited, 0);
    });
  }

  /** Deletes the file, with its temporary files. If the folder cannot be written, it empties the file. */
  async delete(): Promise<void> {
    const { fs } = this.#system;
    await this.deleteTemporary(-Infinity);
    await fs.unlink(this.path).catch((why) => (isMissing(why) ? undefined : fs.truncate(this.path)));
    await this.syncFolder();
  }

  /** Deletes this file's temporary files that are older than `age` milliseconds. A program that is killed during a write leaves one. */
  private async deleteTemporary(age: number): Promise<void> {
    const { fs, path } = this.#system;
    for (const name of (await fs.readdir(this.folder).catch(ignore)) ?? []) {
      if (!name.startsWith(this.prefix)) continue;
      const temporary = path.resolve(this.folder, name);
      const status = await fs.lstat(temporary).catch(ignore);
      if (status && Date.now() - status.mtimeMs > age) await fs.unlink(temporary).catch(ignore);
    }
  }

  /** Syncs the folder, which makes a rename or a deletion durable. Errors are ignored, because not all systems can sync a folder. */
  private syncFolder(): Promise<void> {
    return this.use(this.folder, "r", (handle) => handle.sync()).catch(ignore);
  }
}
