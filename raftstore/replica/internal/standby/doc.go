// Package standby keeps a node's standby disks at the newest point of their groups. The Manager
// runs one follower for each disk, and the follower pins the points that its disk needs. Package
// disk does the writing. The Manager also offers the disks to the store for reading.
package standby
