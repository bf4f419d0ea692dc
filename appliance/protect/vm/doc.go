// Package vm is the protect.Source for a QEMU virtual machine on this host, which it reaches
// through libvirt or through a QMP socket.
//
// # A round of a running VM
//
// A round consists of one or more backup jobs, so that an administrator's commands never wait for
// long. Each job has these steps:
//
//  1. A new dirty bitmap, named after the job, is added to each disk. It exists only in QEMU's memory.
//  2. A pull backup of all disks begins in one transaction. From then on, QEMU saves the old content of every block that
//     the guest overwrites in a scratch file, and serves the disks as they were over NBD. The VM is inspected again.
//  3. The bitmap of the previous job is copied, and the ranges that it marks are added to the round's work. A disk without that
//     bitmap must be compared. The job compares, sends and checks for about 15 seconds.
//  4. The backup is checked to be still running, which proves that all reads showed one moment, and is ended.
//
// When a job leaves no work, the copies show its moment, and the round is complete. If the bitmaps
// are empty, the round needs no job at all. Between two jobs, a round waits for its turn and for
// the provider (budget.go).
//
// The new bitmap starts before the moment, and the old one is copied after it, so both mark too
// much rather than too little. No bitmap is ever disabled or cleared, and the last one of a sealed
// round is removed only once the gateway names a later round. A failure at any step therefore loses
// no change.
//
// With libvirt, the backup is libvirt's own job, so that libvirt labels the scratch files and keeps
// conflicting operations away. The bitmaps are managed through QMP in both cases, because libvirt's
// checkpoints support neither raw disks nor a copy that continues after QEMU has crashed.
// Everything that this package creates has a name that starts with "weir-" and Config.Owner, and it
// touches nothing else except the bitmaps that release 0.3.0 stored in images.
//
// # The holder process
//
// A backup endangers the guest in three ways: a write fails if the scratch file cannot grow, a
// frozen file system stays frozen until somebody thaws it, and QEMU can block on an NBD client that
// has stopped reading. Neither QEMU nor libvirt ends a backup when its client disappears. Steps 1
// to 4 therefore run in a child process, the holder, which never waits for the gateway. It reserves
// scratch space ahead of QEMU, relays the NBD connections, and ends the backup when space runs
// short or its standard input closes. If the holder dies, the gateway cleans up instead.
//
// # A VM that is shut off
//
// Its images are read through qemu-nbd without a lock, so that the VM can start at any time. The
// round fails if an image has changed meanwhile. They are read only if each disk's definition is
// fully understood (diskxml.go, chain.go), and nothing indicates that the VM has left this host
// (presence.go). Block devices, which another host may share, are read twice.
//
// A disk that only libvirt can open needs a DiskServer, and nothing shows which of its blocks have
// changed. A VM with such a disk is parked: it is read once or on request, and otherwise only
// reported as unchanged (parked.go).
//
// # A VM that starts
//
// While a VM is shut off, its files are watched (knownimage.go). When it starts, each disk gets a
// bitmap at once. If neither QEMU's counters nor the files show a write after that, the bitmap is
// named after the stamp of the files (start.go). A round uses it if the copy descends from that
// stamp: because an earlier round has read the files, because this round was reading them, or
// because a restore has listed the differences (written.go). In every other case, there is no
// bitmap of that name, and the disk is compared.
//
// # Comparisons are throttled by latency
//
// No fixed rate suits both an idle NVMe drive and a busy array. The host's counters miss network
// storage and other hosts, but the latency of Weir's own reads shows the queue on any storage. The
// limit is that a load which lasts for minutes counts as normal. Weir then adds only about a
// quarter to that latency, plus 10 ms.
//
// # Disk definitions are not read with libvirtxml
//
// Package libvirtxml writes and reads the XML of a backup. It drops unknown elements, however, and
// Weir must refuse to read an image whose <disk> has one. Disks are therefore read as a plain tree,
// and checked against a list of what is understood. The cost is that a harmless element of a later
// libvirt stops the rounds of a VM that is shut off, until it is added to that list.
package vm
