package clients

import (
	"fmt"
	"os/exec"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A directory in place of a glob stands for its files, also after it has been empty.
func TestDirectoryStandsForItsFiles(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	usePython(t)
	dir, url := webtest.BundleTypeScript(t), webtest.StartLoneNode(t).Web
	for _, program := range [][]string{
		{"python3", "-c", `import doozer, sys
db = doozer.Client(sys.argv[1], timeout=300)
db.set("/py/sub/a", ""), db.set("/py2", "")
print(*{file.path for file in db.walk("/py").files} | {next(db.follow("/py")).path})
with db.mirror("/py") as mirror, db.watch("/py") as watch:
    print(*mirror.view, mirror.get("/py/none") is None)
    db.delete("/py/sub/a")
    print(*mirror.wait(db.set("/py/b", "")))
    print(next(watch).path, next(watch).path)`},
		{"node", "--input-type=module", "-e", `import { Client } from "doozer-client";
			const db = new Client(process.argv[1], { timeout: 300_000 });
			await db.set("/js/sub/a", ""), await db.set("/js2", "");
			console.log(...(await db.walk("/js")).files.map((file) => file.path));
			const [mirror, watch] = [await db.mirror("/js"), db.watch("/js")];
			console.log(...mirror.view.files.keys(), !mirror.get("/js/none") && "True");
			await db.delete("/js/sub/a");
			console.log(...(await mirror.wait(await db.set("/js/b", ""))).files.keys());
			console.log((await watch.next()).value.path, (await watch.next()).value.path);
			await watch.return(), await db.close();`},
	} {
		cmd := exec.CommandContext(t.Context(), program[0], append(program[1:], url)...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		assert.Equal(t, nil, err, string(out))
		root := map[string]string{"python3": "/py", "node": "/js"}[program[0]]
		assert.Equal(t, fmt.Sprintf("%s/sub/a\n%[1]s/sub/a True\n%[1]s/b\n%[1]s/sub/a %[1]s/b\n", root), string(out))
	}
}
