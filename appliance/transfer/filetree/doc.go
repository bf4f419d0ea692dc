// Package filetree carries a file or a directory tree from a recovery point to a local file system.
//
// The daemon encodes the tree with a Writer as a POSIX pax archive, which GNU tar and bsdtar can
// also unpack. A client decodes it with a Reader, and Extract creates the files. archive/tar is not
// used, because it can neither write holes nor report them.
//
// An archive has one top entry, followed by its descendants in depth-first order. If files had to
// be left out, a last entry lists them. The names and links come from a guest's file system and are
// untrusted, so Extract never follows a symbolic link and never replaces a file. Memory use does
// not depend on the size of the files.
//
// # Files travel as a tar archive
//
// A stream cannot change its status once it has begun. The files that could not be read are
// therefore listed in the archive's last entry, where a user who downloads it in a browser also
// finds them.
package filetree
