// Package failbackservice is the service behind weir failback. Package failback decides
// what is due, and this package does it:
//
//	begin.go      a node checks a request, and chooses the machines and their homes
//	node.go       a node's tasks, and the grants with which the standby site protects failed-over VMs
//	filled.go     a node makes a VM readable that is shut off on a clone
//	recycle.go    a node turns the disks of a failover into standby disks again, with changeddisks.go
//	authorize.go  a gateway lists the effects on its host, and stores the permits
//	inspect.go    the dry run at the home gateway
//	readiness.go  repeats that dry run while a VM is at home
//	copy.go       the home gateway saves and writes the images
//	images.go     its other tasks
//	reclaim.go    it ends a failback without the standby site
//	guests.go     the tasks of the gateway at the standby site
//	lost.go       the home gateway takes attached volumes back without the gateway that served them
//	observer.go   a node finds the obstacles that no task reports
//	conflicts.go  reports unfinished failbacks to the gates
//
// For attached volumes, servednode.go, servedhome.go and servedstandby.go have the parts of the
// three roles.
package failbackservice
