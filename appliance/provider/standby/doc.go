// Package standby adds, verifies, repairs and detaches standby disks. The provider cluster holds
// all of their state.
package standby
