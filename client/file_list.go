package client

import (
	"iter"
	"slices"
	"sort"
	"sync/atomic"
)

// fileList is an immutable list of files, sorted by comparePaths. It is a B-tree, of which a changed copy
// shares all branches but those above the changed files. So the cost of a change is logarithmic.
//
// A deletion removes only empty branches, and merges none. The height is still logarithmic in the number of
// insertions, because only a full branch is split.
type fileList struct {
	root *fileBranch // nil if there are no files
	n    int         // the number of files
}

// fileNode is a file, or a branch with its first file.
type fileNode struct {
	first  *File
	branch *fileBranch // nil if the node is the file itself
}

// fileBranch is an inner node of a fileList.
type fileBranch struct {
	children  []fileNode                    // from 1 to maxChildren nodes of equal height
	tally     atomic.Pointer[instanceTally] // caches the result of fileNode.tally
	instances atomic.Pointer[leafInstances] // caches a part of the result of appendInstances
}

// maxChildren is the maximum number of children of a branch.
const maxChildren = 16

// fileChange is the new state of a path.
type fileChange struct {
	path string
	file *File // nil if the file is deleted
}

// newFileList returns a list of files that are in order. It keeps the pointers.
func newFileList(files ...*File) fileList {
	nodes := make([]fileNode, len(files))
	for i, f := range files {
		nodes[i].first = f
	}
	return fileList{rootOf(nodes), len(files)}
}

// rootOf returns the root of a tree with any number of nodes of equal height.
func rootOf(nodes []fileNode) *fileBranch {
	if len(nodes) == 0 {
		return nil
	}
	for len(nodes) > maxChildren {
		nodes = appendBranches(nil, nodes)
	}
	root := &fileBranch{children: nodes}
	for len(root.children) == 1 && root.children[0].branch != nil {
		root = root.children[0].branch
	}
	return root
}

// appendBranches appends as many branches as the children need. It splits them evenly, so that each branch has
// room to grow.
func appendBranches(nodes, children []fileNode) []fileNode {
	count := (len(children) + maxChildren - 1) / maxChildren
	for left := count; left > 0; left-- {
		own := children[:len(children)/left]
		if children = children[len(own):]; count > 1 {
			own = slices.Clone(own) // a shared array would keep the files of replaced branches in memory
		}
		nodes = append(nodes, fileNode{own[0].first, &fileBranch{children: own}})
	}
	return nodes
}

// topNodes returns the children of the root.
func (l *fileList) topNodes() []fileNode {
	if l.root == nil {
		return nil
	}
	return l.root.children
}

// indexOf returns the index of the last node that begins at or before a path, or 0 if there is none.
func indexOf(nodes []fileNode, path string) int {
	return sort.Search(len(nodes)-1, func(i int) bool { return comparePaths(nodes[i+1].first.Path, path) > 0 })
}

// find returns the file at a path, or nil.
func (l *fileList) find(path string) *File {
	for b := l.root; b != nil; {
		n := b.children[indexOf(b.children, path)]
		if b = n.branch; b == nil && n.first.Path == path {
			return n.first
		}
	}
	return nil
}

// from yields the files from a path on.
func (l *fileList) from(path string) iter.Seq[File] {
	return func(yield func(File) bool) { yieldFrom(l.topNodes(), path, yield) }
}

// yieldFrom yields the files of nodes from a path on. It returns false if yield does.
func yieldFrom(nodes []fileNode, path string, yield func(File) bool) bool {
	if path != "" {
		nodes = nodes[indexOf(nodes, path):]
	}
	for _, n := range nodes {
		if n.branch != nil {
			if !yieldFrom(n.branch.children, path, yield) {
				return false
			}
		} else if (path == "" || comparePaths(n.first.Path, path) >= 0) && !yield(*n.first) {
			return false
		}
		path = "" // all later nodes follow the path
	}
	return true
}

// withChanges returns a copy of the list with the changes applied. They must be sorted, with at most one
// for each path.
func (l *fileList) withChanges(changes []fileChange) fileList {
	nodes, added := changeNodes(l.topNodes(), changes)
	return fileList{rootOf(nodes), l.n + added}
}

// changeNodes returns a copy of nodes with the changes applied, and by how many files that has grown. The copy
// can have any length.
func changeNodes(nodes []fileNode, changes []fileChange) (next []fileNode, added int) {
	if len(nodes) == 0 || nodes[0].branch == nil {
		next = changeFiles(nodes, changes)
		return next, len(next) - len(nodes)
	}

	next = make([]fileNode, 0, len(nodes))
	for len(changes) > 0 {
		i, n := indexOf(nodes, changes[0].path), len(changes)
		if i+1 < len(nodes) {
			end := nodes[i+1].first.Path
			n = sort.Search(n, func(k int) bool { return comparePaths(changes[k].path, end) >= 0 })
		}
		children, more := changeNodes(nodes[i].branch.children, changes[:n])
		next = appendBranches(append(next, nodes[:i]...), children)
		nodes, changes, added = nodes[i+1:], changes[n:], added+more
	}
	return append(next, nodes...), added
}

// changeFiles is changeNodes for nodes that are files.
func changeFiles(files []fileNode, changes []fileChange) []fileNode {
	next := make([]fileNode, 0, len(files)+len(changes))
	for _, c := range changes {
		n, found := slices.BinarySearchFunc(files, c.path, func(f fileNode, path string) int {
			return comparePaths(f.first.Path, path)
		})
		next = append(next, files[:n]...)
		if found {
			n++
		}
		if files = files[n:]; c.file != nil {
			next = append(next, fileNode{first: c.file})
		}
	}
	return append(next, files...)
}

// pairsThatDiffer yields the files of two lists, in order and by path. One of a pair is nil if only
// the other list has that path. It leaves out the files that both lists share.
func pairsThatDiffer(a, b *fileList) iter.Seq2[*File, *File] {
	return func(yield func(a, b *File) bool) {
		const usualHeight = 6
		x := append(make(fileCursor, 0, usualHeight), a.topNodes())
		y := append(make(fileCursor, 0, usualHeight), b.topNodes())
		for m, n := x.node(), y.node(); m.first != nil || n.first != nil; m, n = x.node(), y.node() {
			switch {
			case m == n:
				x, y = x.skip(), y.skip()
				continue
			case m.first == n.first:
			case n.first == nil || m.first != nil && comparePaths(m.first.Path, n.first.Path) < 0:
				n = fileNode{}
			case m.first == nil || m.first.Path != n.first.Path:
				m = fileNode{}
			}
			if m.branch != nil || n.branch != nil {
				x, y = x.enter(m.branch), y.enter(n.branch)
				continue
			}
			if m.first != nil {
				x = x.skip()
			}
			if n.first != nil {
				y = y.skip()
			}
			if !yield(m.first, n.first) {
				return
			}
		}
	}
}

// fileCursor is a position in a fileList. It is a stack of the nodes that remain at each level, the lowest
// level last. A level is empty only at the end of the list.
type fileCursor [][]fileNode

// node returns the node at the position, or the zero node at the end.
func (c fileCursor) node() fileNode {
	if len(c) == 0 || len(c[len(c)-1]) == 0 {
		return fileNode{}
	}
	return c[len(c)-1][0]
}

// skip moves past the node at the position.
func (c fileCursor) skip() fileCursor {
	last := len(c) - 1
	if c[last] = c[last][1:]; len(c[last]) == 0 {
		return c[:last]
	}
	return c
}

// enter moves to the first child of b, the branch at the position. If b is nil, the position stays.
func (c fileCursor) enter(b *fileBranch) fileCursor {
	if b == nil {
		return c
	}
	return append(c.skip(), b.children)
}
