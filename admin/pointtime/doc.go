// Package pointtime reads the times by which users choose recovery points, and prints times so that
// they can be read back.
package pointtime
