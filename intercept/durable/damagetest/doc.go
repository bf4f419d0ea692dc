// Package damagetest damages files on the operating system's file system, and counts the outcomes
// of a damage sweep. Only tests import it.
package damagetest
