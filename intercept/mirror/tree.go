package mirror

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// tree holds a node for each path that is open or has changes that are not durable on both disks,
// and for the directories above it. A node follows its file through renames. Callers hold the path
// lock for each path that they pass.
type tree struct {
	mu    sync.Mutex
	root  node
	clock uint64 // counts the changes to names
}

// node is a file or a directory.
type node struct {
	// The tree's lock guards these fields.
	parent   *node // nil for the root and after removal
	name     string
	children map[string]*node
	refs     int
	// replaced is the clock when the name was given to this file or directory, or 0 if that is
	// durable on both disks. Until then, the secondary may have any content at this path.
	replaced uint64
	// changed is the clock at the last change to the directory's entries, or 0 if they are durable
	// on both disks.
	changed uint64

	// mu is held from a local write until it is queued, so that both disks get a file's writes in
	// the same order. Only holders of a reference may lock it, and they must not wait for a path
	// lock meanwhile.
	mu      sync.RWMutex
	remote  remoteFile // guarded by mu
	opening sync.Mutex // held while the file is being opened on the secondary
	dirty   dirtyMap
}

// findLocked returns the node of rel. If there is none, it creates one or returns nil.
func (t *tree) findLocked(rel string, create bool) *node {
	n := &t.root
	if rel == "." {
		return n
	}

	for name := range strings.SplitSeq(rel, "/") {
		child := n.children[name]
		if child == nil && !create {
			return nil
		} else if child == nil {
			child = new(node)
			n.adopt(name, child)
		}
		n = child
	}

	return n
}

func (n *node) adopt(name string, child *node) {
	if n.children == nil {
		n.children = map[string]*node{}
	}
	n.children[name], child.parent, child.name = child, n, name
}

// detach removes n from its directory, and returns the directory.
func (n *node) detach() *node {
	parent := n.parent
	delete(parent.children, n.name)
	n.parent = nil
	return parent
}

// prune removes n and the directories above it as far as they hold no information.
func (n *node) prune() {
	for n.parent != nil && n.refs == 0 && len(n.children) == 0 && n.replaced == 0 && n.changed == 0 && n.dirty.clean() {
		n = n.detach()
	}
}

// ref returns the node of rel with a new reference.
func (t *tree) ref(rel string) *node {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.findLocked(rel, true)
	n.refs++
	return n
}

// unref drops a reference. With the last one, it closes the file on the secondary.
func (t *tree) unref(n *node) {
	t.mu.Lock()
	var open remoteFile
	if n.refs--; n.refs == 0 {
		open, n.remote.handle = n.remote, 0
		n.prune()
	}
	t.mu.Unlock()
	if open.handle != 0 {
		open.lane.put(message{op: opClose, handle: open.handle})
	}
}

// path returns the current path of n. ok is false if n has been removed.
func (t *tree) path(n *node) (rel string, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	names := []string{}
	for ; n.parent != nil; n = n.parent {
		names = append(names, n.name)
	}
	slices.Reverse(names)
	return filepath.Clean(strings.Join(names, "/")), n == &t.root
}

// remove detaches the node of rel, if there is one.
func (t *tree) remove(rel string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.findLocked(rel, false); n != nil && n.parent != nil {
		n.detach().prune()
	}
}

// rename moves the node of from, and detaches the node of to.
func (t *tree) rename(from, to string) {
	t.remove(to)
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.findLocked(from, false); n != nil && n.parent != nil {
		old := n.detach()
		t.findLocked(filepath.Dir(to), true).adopt(filepath.Base(to), n)
		old.prune()
	}
}

// markReplaced records that rel names another file or directory than before.
func (t *tree) markReplaced(rel string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.findLocked(rel, true); n.parent != nil {
		t.clock++
		n.replaced, n.parent.changed = t.clock, t.clock
	}
}

// markChanged records that the entries of a directory have changed.
func (t *tree) markChanged(dir string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clock++
	t.findLocked(dir, true).changed = t.clock
}

// isReplaced reports whether n or a directory above it is marked as replaced.
func (t *tree) isReplaced(n *node) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for ; n != nil; n = n.parent {
		if n.replaced != 0 {
			return true
		}
	}
	return false
}

// beginSync returns the value to pass to endSync if the sync of a directory succeeds on both disks.
func (t *tree) beginSync() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.clock
}

// endSync clears the marks for the changes to dir that were made before its sync began.
func (t *tree) endSync(dir string, began uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()

	n := t.findLocked(dir, false)
	if n == nil || n.changed == 0 {
		return
	}
	if n.changed <= began {
		n.changed = 0
	}

	for _, child := range n.children {
		if child.replaced <= began {
			child.replaced = 0
			child.prune()
		}
	}

	n.prune()
}

// visit calls fn for each node under the tree's lock, for a directory after its entries.
func (t *tree) visit(fn func(*node)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.root.visit(fn)
}

func (n *node) visit(fn func(*node)) {
	for _, child := range n.children {
		child.visit(fn)
	}
	fn(n)
}

// unsynced returns the files and the directories that have changes, each with a new reference.
func (t *tree) unsynced() (files, dirs []*node) {
	t.visit(func(n *node) {
		if n.changed != 0 {
			n.refs++
			dirs = append(dirs, n)
		} else if !n.dirty.clean() {
			n.refs++
			files = append(files, n)
		}
	})
	return files, dirs
}

// reset clears all marks.
func (t *tree) reset() {
	t.visit(func(n *node) {
		n.replaced, n.changed = 0, 0
		n.dirty.reset()
		n.prune()
	})
}
