#!/bin/bash
# Builds the images that the tests need without a download, and gives them to containerd. node.sh
# calls it. BUILT names a directory with two source trees, "tree" and "release". Each has deploy/,
# and static builds of router and routectl.
set -euo pipefail
umask 022
mkdir "$LAB/images"
cd "$LAB/images"

# Without this setting, buildah leaves a lock file in /etc/cni.
printf '[network]\nnetwork_config_dir = "/run/buildah-network"\n' >containers.conf
export CONTAINERS_CONF=$PWD/containers.conf STORAGE_DRIVER=vfs

# load NAME moves an image from buildah to containerd.
load() {
	buildah push -q "$1" "docker-archive:image.tar:$1"
	ctr -n k8s.io images import image.tar >/dev/null
	rm image.tar
}

# pack NAME DIRECTORY OPTION... makes an image of a directory.
pack() {
	local name=$1 directory=$2 container
	shift 2
	container=$(buildah from scratch)
	buildah add -q "$container" "$directory" / >/dev/null
	buildah config "$@" "$container"
	buildah commit -q --rm --format docker "$container" "$name" >/dev/null
	load "$name"
}

# The first process of a pod only has to exist.
mkdir pause
gcc -static -x c -o pause/pause - <<END
#include <signal.h>
#include <unistd.h>
int main(void) {
	signal(SIGTERM, _exit);
	for (;;) pause();
}
END
pack localhost/pause:1 pause --entrypoint '["/pause"]' --user 65535:65535

# Debian's HAProxy stands in for the image that the manifests name.
# The image has no cache of libraries, so they must also lie where the loader looks by itself.
mkdir -p haproxy/usr/lib
ldd /usr/sbin/haproxy | grep -o '/[^ ]*' | xargs cp --parents -L -t haproxy /usr/sbin/haproxy
ldd /usr/sbin/haproxy | grep -o '/[^ ]*' | xargs cp -L -t haproxy/usr/lib
pack "$(sed -n 's/^ *image: //p' "$BUILT/tree/deploy/kubernetes/relay.yaml")" haproxy --stop-signal SIGUSR1 \
	--entrypoint '["/usr/sbin/haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"]'

# The router's image is the last stage of its Dockerfile. A directory stands in for the stage that compiles.
for tag in tree release; do
	source=$BUILT/$tag
	root=$tag/image
	install -D "$source/router" "$root/usr/bin/fingerpost-router"
	install -D "$source/routectl" "$root/usr/bin/routectl"
	install -d -m 1777 "$root/tmp"
	install -d -m 0700 -o 65532 -g 65532 "$root/var/lib/fingerpost"
	sed -n '/^FROM scratch/,$p' "$source/deploy/Dockerfile" >"$tag/Dockerfile"
	buildah build -q --pull-never --isolation chroot --format docker --build-context "build=$PWD/$tag" \
		-t "localhost/fingerpost:$tag" "$tag" >/dev/null
	load "localhost/fingerpost:$tag"
done
