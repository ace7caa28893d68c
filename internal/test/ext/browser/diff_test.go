package browser

import (
	"testing"

	"github.com/ha/doozer/web"
)

// checkDiffs compares random texts. A difference has to contain both texts, and as many unchanged
// lines as possible. A line is always kept if the texts have less in common without that pair.
const checkDiffs = `(async () => {
  const { alwaysKept, diff, lines } = await import("/static/diff.js");
  let seed = 1;
  const draw = (n) => (seed = (seed * 48271) % 2147483647) % n;
  const text = () => Array.from({ length: draw(9) }, () => "abcd"[draw(4)]).join("\n") + "\n".repeat(draw(2));
  const most = (a, b, x, y) => { // the longest common subsequence, by the book; it must not pair a[x] with b[y]
    const best = Array.from({ length: a.length + 1 }, () => Array(b.length + 1).fill(0));
    for (let i = 1; i <= a.length; i++)
      for (let j = 1; j <= b.length; j++)
        best[i][j] = Math.max(best[i - 1][j], best[i][j - 1], a[i - 1] === b[j - 1] && !(i - 1 === x && j - 1 === y) ? best[i - 1][j - 1] + 1 : 0);
    return best[a.length][b.length];
  };
  for (let n = 0; n < 20000; n++) {
    const [a, b] = [text(), text()];
    const steps = diff(a, b);
    const without = (kind) => steps.filter(([k]) => k !== kind).map(([, line]) => line).join("");
    const same = steps.filter(([k]) => k === " ").length;
    if (without("+") !== a || without("-") !== b || same !== most(lines(a), lines(b))) return { a, b, steps };
    if (n % 10 > 0) continue;
    const kept = alwaysKept(lines(a), lines(b));
    for (const x of lines(a).keys())
      for (const y of lines(b).keys())
        if ((kept.get(x) === y) !== most(lines(a), lines(b), x, y) < same) return { a, b, x, y };
  }
  const long = (c) => (c + "\n").repeat(3000);
  return diff(long("a"), long("b")).length; // too many changes for the search for the shortest difference
})()`

func TestBrowserFindsShortestDifference(t *testing.T) {
	t.Parallel()
	url := start(t, web.Config{Store: newWriter(t).Store})
	b := browse(t, url)
	b.until(checkDiffs, 6000.0)
	b.assertClean(url)
}
