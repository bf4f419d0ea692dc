// Package rights is the authorization policy of a provider node's port. It only makes decisions:
// the node supplies the facts and enforces the result.
//
// The two tables in table.go follow from six rules:
//
//  1. A certificate is accepted unless its key was revoked. A node's certificate is accepted only while the node is a
//     member (see Admit).
//  2. A group's owner, which is the gateway whose name the group records, may read and change the group.
//  3. A former owner of a group may read it, pin its points, and take it back.
//  4. A standby gateway, which is one that has created no group with a point, may take over a group that was left or
//     whose owner is gone.
//  5. Only nodes and operators may administer the cluster. They may also do everything that an owner may, with any
//     group.
//  6. A gateway may take over the group of a VM whose home is in its site, unless the VM was failed over or cut over.
//
// A method or protocol that is not in the tables is denied to everybody.
package rights
