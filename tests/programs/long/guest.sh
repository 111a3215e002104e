# shellcheck shell=dash
# Builds and boots QEMU guests that have no network. ARCHITECTURE is Debian's: amd64 or arm64.
# The functions keep their files in the current directory.

# Usage: guest_apt ARCHITECTURE apt-get|apt-cache ARGUMENT...; leaves the host's state of apt alone.
guest_apt() {
  local architecture="$1" state="$PWD/apt-$1"
  shift
  mkdir -p "$state/lists/partial"
  "$@" -qq -o "Dir::State=$state" -o Dir::State::status=/dev/null -o "Dir::Cache=$state" \
    -o "APT::Architecture=$architecture" -o "APT::Architectures=$architecture" -o APT::Sandbox::User=root
}

# Usage: unpack_packages ARCHITECTURE DIRECTORY PACKAGE...; omits their dependencies.
unpack_packages() {
  local architecture="$1" directory="$2" package
  shift 2
  guest_apt "$architecture" apt-get download "$@"
  for package; do
    dpkg-deb --fsys-tarfile "$package"_*.deb | tar -x --keep-directory-symlink -C "$directory"
  done
}

# Usage: create_guest ARCHITECTURE ROOT KERNEL MODULE...; KERNEL is linux-image or linux-image-6.12.
# Adds /vmlinuz, busybox and an init to ROOT. Init loads the modules in order, and runs /main.
create_guest() {
  local architecture="$1" root="$2" kernel="$3" module
  shift 3
  mkdir -p kernel "$root"
  (cd "$root" && mkdir -p dev modules proc sys tmp var/tmp)
  guest_apt "$architecture" apt-get update
  kernel=$(guest_apt "$architecture" apt-cache depends "$kernel-cloud-$architecture" | sed -n 's/.*Depends: //p')
  unpack_packages "$architecture" kernel "$kernel"
  unpack_packages "$architecture" "$root" busybox-static
  cp kernel/boot/vmlinuz-* "$root/vmlinuz"
  for module; do
    xz -dcf "$(find kernel -name "$module.ko*")" >"$root/modules/$module"
  done
  cat >"$root/init" <<END
#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mkdir /dev/pts
for module in $*; do insmod /modules/\$module; done
ulimit -n 16384
/main "\$@"
poweroff -f
END
  chmod +x "$root/init"
}

# Usage: copy_libraries ROOT PROGRAM...; copies the host's libraries that the programs need.
copy_libraries() {
  (shift && ldd "$@") | grep -oP '/\S+(?= \()' | sort -u | xargs cp -L --parents -t "$1"
}

# Usage: create_disk ROOT DISK. An initramfs would not allow squall's pivot_root.
create_disk() {
  mkfs.ext4 -q -F -O ^has_journal -d "$1" "$2" 2G
}

# Usage: boot_guest ARCHITECTURE DISK VMLINUZ ARGUMENTS_OF_MAIN QEMU_OPTION...; discards writes.
boot_guest() {
  local architecture="$1" disk="$2" kernel="$3" arguments="$4" console=ttyS0
  shift 4
  if [ "$architecture" = arm64 ]; then
    console=ttyAMA0
    set -- /usr/bin/qemu-system-aarch64 -M virt "$@"
  else
    set -- /usr/bin/qemu-system-x86_64 "$@"
  fi
  timeout 3600 "$@" -nodefaults -nic none -display none -serial stdio -no-reboot -kernel "$kernel" \
    -drive "file=$disk,format=raw,if=none,id=a,snapshot=on" -device nvme,drive=a,serial=1,addr=2 \
    -append "console=$console quiet panic=-1 mitigations=off no_timer_check \
    root=/dev/nvme0n1 rootwait rw init=/init -- $arguments" </dev/null
}
