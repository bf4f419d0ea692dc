// Package updatetest derives update files for the appliance from the one that was built.
package updatetest
