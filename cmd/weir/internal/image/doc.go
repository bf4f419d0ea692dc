// Package image implements weir appliance, which the appliance image calls for its first setup, its
// console and its updates.
package image
