#!/bin/sh
# SCSI disks of the kernel's own target, which take turns in one slot: /dev/slot.
set -eu
core=/sys/kernel/config/target/core/iblock_0
port=/sys/kernel/config/target/loopback/naa.5001405000000001/tpgt_1

case $1 in
    slot)
        modprobe -a sd_mod target_core_iblock tcm_loop
        mountpoint --quiet /sys/kernel/config || mount -t configfs none /sys/kernel/config
        echo 'KERNEL=="sd?", SYMLINK+="slot"' >/etc/udev/rules.d/70-slot.rules
        udevadm control --reload
        mkdir -p $port/lun/lun_0
        echo naa.5001405000000002 >$port/nexus
        ;;
    make) # SERIAL DEVICE
        mkdir -p "$core/$2"
        echo "udev_path=$3" >"$core/$2/control"
        echo 1 >"$core/$2/enable"
        echo LabDisk >"$core/$2/wwn/product_id"
        echo "$2" >"$core/$2/wwn/vpd_unit_serial"
        ;;
    plug) # SERIAL
        ln -s "$core/$2" $port/lun/lun_0/disk
        udevadm wait /dev/slot
        ;;
    pull)
        rm $port/lun/lun_0/disk
        udevadm wait --removed /dev/slot
        ;;
    extend) # MIB
        head --bytes="$2M" /dev/zero >>/opt/drbd0-backstore
        losetup --set-capacity /dev/lodrbd
        echo 1 >"/sys/block/$(basename "$(realpath /dev/slot)")/device/rescan"
        ;;
esac
