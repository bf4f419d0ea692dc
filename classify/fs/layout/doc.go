// Package layout finds the file systems on a volume. It looks at the whole volume, in GPT and MBR
// partitions, in linear LVM2 logical volumes that lie entirely on one physical volume, and in
// members of MD arrays that are not striped.
package layout
