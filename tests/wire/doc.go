// Package wire runs the workload that measures how many bytes Weir sends. steps.sh fills a mounted
// file system with source code, a PostgreSQL cluster, an SQLite database and a git repository, and
// then changes it in fourteen different steps. The bytes on the wire for each step are the
// project's benchmark for packaging.
//
// night.sh is a second workload, with archives, rotated logs, table rewrites and updates of Debian
// packages. It guards against tuning the packaging for a single workload. It downloads the packages
// with apt, so their versions change over time, and it leaves out a package of which apt offers
// only one version.
//
// steady.sh updates two databases in rounds, and newfiles.sh adds files whose content the volume
// has not seen.
package wire
