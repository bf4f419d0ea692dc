"""Serves /export at /srv/private. Like an NFS server, it admits only the owner of a file, and ignores a client's capabilities."""
import errno
import os

import fusepy


class Export(fusepy.Operations):
    def getattr(self, path, fh=None):
        stat = os.lstat("/export" + path)
        return {key: getattr(stat, key) for key in "st_mode st_uid st_gid st_size st_blocks st_nlink st_mtime st_ctime".split()}

    def statfs(self, path):
        stat = os.statvfs("/export")
        return {key: getattr(stat, key) for key in "f_bsize f_frsize f_blocks f_bfree f_bavail".split()}

    def access(self, path, mode):
        public = mode == os.F_OK or path == "/" and not mode & os.W_OK
        if not public and fusepy.fuse_get_context()[0] != os.stat("/export" + path).st_uid:
            raise fusepy.FuseOSError(errno.EACCES)

    def chown(self, path, uid, gid):
        raise fusepy.FuseOSError(errno.EPERM)

    def create(self, path, mode):
        raise fusepy.FuseOSError(errno.EACCES)

    def open(self, path, flags):
        self.access(path, os.R_OK)
        return os.open("/export" + path, flags & os.O_ACCMODE)

    def truncate(self, path, length, fh=None):
        self.access(path, os.W_OK)
        os.truncate("/export" + path, length)

    def read(self, path, size, offset, fh):
        return os.pread(fh, size, offset)

    def write(self, path, data, offset, fh):
        return os.pwrite(fh, data, offset)

    def release(self, path, fh):
        os.close(fh)


# The subtype makes libvirt treat the file system as shared.
fusepy.FUSE(Export(), "/srv/private", foreground=True, allow_other=True, big_writes=True, subtype="glusterfs")
