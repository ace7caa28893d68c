// After a restore, a mirror keeps the servers that may yet register again. See internal/meta/services/relisting.go.
import { Denied, NotFound, Unavailable } from "./errors.js";
import type { File } from "./files.js";
import { fieldsOf, services } from "./instance_fields.js";
import type { Request } from "./nodes.js";
import type { Requester } from "./requester.js";
import type { SavedCopy } from "./saved_copy.js";

/** The files that a mirror has just read. */
interface Read {
  readonly rev: number;
  readonly cluster: string;
  get(path: string): File | undefined;
}

/**
 * Throws `Unavailable` if the files lack an instance whose server may yet register again. `shown` are the mirror's present files. A mirror
 * that has none yet compares with its saved copy.
 */
export async function checkRelisting(client: Requester, read: Read, shown: Iterable<File> | undefined, copy: SavedCopy | undefined, more: Partial<Request>): Promise<void> {
  const lacksInstanceOf = (known: Iterable<File>) => [...known].some((file) => !read.get(file.path) && isInstance(file));
  if (shown ? !lacksInstanceOf(shown) : !copy) return;
  if (!(await isRelisting(client, read.rev, more))) return;
  if (!shown) {
    const saved = await copy?.read(read.cluster).catch(() => undefined); // an unusable copy has no servers to keep
    if (!lacksInstanceOf(saved?.files ?? [])) return;
  }
  throw new Unavailable("the cluster was just restored or recovered, and servers are still registering again");
}

/** Reports whether callers may take a file for a server: it is below /services, or its value is an address with a port. */
function isInstance(file: File): boolean {
  if (file.path.startsWith(services)) return true;
  const fields = fieldsOf(file);
  return "port" in fields && fields.port !== 0;
}

/** Reports whether the cluster, at a revision, may lack instances whose servers run. That lasts for one session lease. */
async function isRelisting(client: Requester, rev: number, more: Partial<Request>): Promise<boolean> {
  try {
    const answer = await client.ask("GET", "/v1/files/ctl/recovery/begun", { rev }, more);
    const [root, cluster, , ...phases] = (await answer.text()).split(" ");
    return phases.join() === "serving" && root !== cluster;
  } catch (why) {
    if (why instanceof NotFound || why instanceof Denied) return false;
    throw why;
  }
}
