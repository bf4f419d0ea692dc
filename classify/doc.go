// Package classify sorts writes into classes by their content and their place in the file system.
//
// On the write path, a Tagger gives each write a Tag from the trees of classify/engine and from the
// outcomes of the volume's recent writes. The Tag holds the write's predicted class and size on the
// link, the kind of file-system region that it falls in, and whether it is sequential. The Tagger
// looks regions up in a Map, which ReadMap builds from a volume's content. ReadMap understands
// ext4, XFS and NTFS (classify/fs and below), on the whole volume or inside MBR, GPT, linear LVM2
// volumes and unstriped MD members. Package classify/origin finds the file that a byte belongs to,
// and the changes between two points in time.
//
// The codec refines the class during packaging, when it can compare old and new content. Tags and
// Maps are only hints: a volume with an unknown layout is classified less accurately, but is
// replicated just as reliably.
package classify
