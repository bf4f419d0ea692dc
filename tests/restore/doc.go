// Package restore tests weir restore with the real binary, libvirt and QEMU. The gateway reaches
// its provider node through a link that counts the bytes and can stop at any step. qemu-img reads
// the images for every comparison.
package restore
