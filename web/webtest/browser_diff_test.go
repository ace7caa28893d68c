package webtest

import (
	"testing"

	"github.com/ha/doozer/web"
)

// checkDiffs compares random texts. A difference has to contain both texts, and as many unchanged
// lines as possible.
const checkDiffs = `(async () => {
  const { diff, lines } = await import("/static/diff.js");
  let seed = 1;
  const draw = (n) => (seed = (seed * 48271) % 2147483647) % n;
  const text = () => Array.from({ length: draw(9) }, () => "abcd"[draw(4)]).join("\n") + "\n".repeat(draw(2));
  const most = (a, b) => { // the longest common subsequence, by the book
    const best = Array.from({ length: a.length + 1 }, () => Array(b.length + 1).fill(0));
    for (let i = 1; i <= a.length; i++)
      for (let j = 1; j <= b.length; j++)
        best[i][j] = a[i - 1] === b[j - 1] ? best[i - 1][j - 1] + 1 : Math.max(best[i - 1][j], best[i][j - 1]);
    return best[a.length][b.length];
  };
  for (let n = 0; n < 20000; n++) {
    const [a, b] = [text(), text()];
    const steps = diff(a, b);
    const without = (kind) => steps.filter(([k]) => k !== kind).map(([, line]) => line).join("");
    const same = steps.filter(([k]) => k === " ").length;
    if (without("+") !== a || without("-") !== b || same !== most(lines(a), lines(b))) return { a, b, steps };
  }
  const long = (c) => (c + "\n").repeat(3000);
  return diff(long("a"), long("b")).length; // too many changes for the search for the shortest difference
})()`

// wrongMerges lists the cases [base, one side, the other, merged] that fail in either order.
const wrongMerges = `import("/static/merge.js").then(({ merge }) => [
  ["a\nb\nc\n", "A\nb\nc\n", "a\nb\nC\n", "A\nb\nC\n"],
  ["a\nb", "A\nb", "a\nB", "A\nB"],
  ["a\nb", "A\nb", "a\nb\nc", "A\nb\nc"],
  ["a\nb\n", "a\n", "a\nb\nc\n", null],
  ["a\n", "A\nb\n", "a\nb\n", null],
  ["a\nb", "a\nb\n", "b", "b\n"],
  ["a\nb\nc", "A\nb\nc", "A\nb\nC", "A\nb\nC"],
  ["a\nb", "x\na\nb", "a\nB", "x\na\nB"],
  ["a", "a", "b", "b"],
  ["a", "b", "c", null],
  ["", "b", "c", null],
  ["", "b\n", "c", null],
  ["a\n", "a\nb\n", "a\nc\n", null],
  ["a\nb\nc", "a\nc", "a\nB\nc", null],
  ["a\nb\nc", "c", "a\nx\nb\nc", null],
].filter(([base, a, b, want]) => merge(base, a, b) !== want || merge(base, b, a) !== want))`

func TestBrowserFindsShortestDifference(t *testing.T) {
	t.Parallel()
	url := start(t, web.Config{Store: newWriter(t).Store})
	b := browse(t, url)
	b.until(checkDiffs, 6000.0)
	b.until(wrongMerges, []any{})
	b.assertClean(url)
}
