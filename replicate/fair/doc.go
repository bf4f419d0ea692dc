// Package fair shares a limited resource among groups by weight. It schedules the packaging
// workers, their buffers, and the memory for packs that wait for the link. Package rpc orders those
// packs on the link, by each group's Priority.
//
// The algorithm is start-time fair queueing. A turn is the use of one slot of the resource. Each
// group has a virtual clock, which a turn advances by its cost divided by the group's weight. The
// waiter with the earliest clock goes next. An idle group's clock catches up to the current virtual
// time, so the group accumulates no credit. No group waits while a slot is free.
//
// A group's work is either important or bulk data. In a Queue, important work has a multiple of its
// weight, and turns of its own, because one turn of bulk data can last minutes on a slow link. A
// Link then pauses the uploads of bulk data that are in progress.
//
// # Bulk data pauses inside a pack
//
// On a slow link, one pack takes many seconds, so ordering whole packs is not enough. Important
// epochs have a buffer, a worker and upload slots in reserve, and bulk data pauses (link.go) while a
// write of important data is blocked. This needs no estimate of the link's rate, and the link stays
// in use while an important epoch waits for a reply.
//
// Cost: The buffer in reserve can take 48 MiB beyond the memory budget for packaging.
//
// Limits: Bulk data also pauses if the important connection is limited by its own TCP window.
// Queues in routers and web proxies are not ordered.
package fair
