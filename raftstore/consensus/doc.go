// Package consensus runs Raft for one node, and guards the meta.State that it agrees on. It knows nothing of packs or disks: what it
// needs of the node is in Hooks.
//
//	Folder       the data folder: its lock, whose it is, Raft's files and what is done when they are lost
//	Server       Raft itself; everybody else reads the State and proposes through it. It owns:
//	fsm            the State, its lock, and the Observer
//	leadership     follower -elected-> taking office -all applied-> leading -> follower
//	present        hearing the past -has applied what a leader named-> caught up -absent-> hearing the past
//	doubt          a folder that is a copy does not vote until it has caught up, or heard all voters
//	hearing        looks at each request of a peer before Raft does
//	whereabouts    where other nodes answer, while the configuration says otherwise
//	Reunion        asks them for that
package consensus
