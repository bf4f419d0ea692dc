// Package rights decides who may do what at the port of a provider node. It only decides: the node brings the facts, and acts.
//
// Five rules make the two tables in table.go:
//
//  1. A certificate counts unless its key was revoked, and a node's only while the node is a member (Admit).
//  2. The owner of a group, the gateway whose name it has, may read and change it.
//  3. A gateway that has owned a group may read it, pin its points, and take it back.
//  4. A standby gateway, one that has begun no group with a point, may take a group that was left or whose owner is gone.
//  5. What concerns the cluster is for nodes and operators. They may also do all that a owner may, with any group.
//
// A method or protocol that is in no table is refused to everybody.
package rights
