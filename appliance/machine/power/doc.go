// Package power shuts down, starts and removes the libvirt domains of a move, a failback or a restore.
//
// When a guest powers off, libvirt ends its QEMU process, and the dirty bitmaps are lost. The last
// round would then read the whole disks during the downtime. [Domain.Halt] therefore requests a
// reboot through ACPI. For that, libvirt presses the power button, waits until the guest has
// powered off, and resets the machine in the same process. Halt pauses the machine at that reset,
// while its firmware is starting. If the gateway crashes meanwhile, the guest boots again and
// continues its work.
package power
