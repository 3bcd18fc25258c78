# A step of scripts/package.sh: builds a Debian package. The arguments are the folder with the files of the tarball, the
# version, the architecture, and the folder for the result.
# DEBFULLNAME and DEBEMAIL name the maintainer, as for Debian's own tools.
files=$1
# In Debian, a tilde marks a version that comes before its release.
version=$(echo "$2" | tr - '~')-1
maintainer="${DEBFULLNAME:-The kraftd authors} <${DEBEMAIL:-kraftd@kraftd.example}>"
architecture=$3
root=$4/deb
share=$root/usr/share
docs=$share/doc/kraftd
rm -rf "$root"

install -D "$files/libexec/kraftd" "$root/usr/bin/kraftd"
install -D -m 644 "$files/config/controller.properties" "$root/etc/kraftd/controller.properties"
install -D -m 644 scripts/deb/kraftd.service "$root/lib/systemd/system/kraftd.service"
install -D -m 644 scripts/deb/lintian-overrides "$share/lintian/overrides/kraftd"
mkdir -p "$share/kraftd/launcher/bin" "$share/zsh" "$docs"
# The commands with Kafka's names stay out of /usr/bin, where packages of Kafka have theirs.
cp -R "$files/bin" "$share/kraftd"
ln -sf ../../../bin/kraftd "$share/kraftd/bin/kraftd.sh"
ln -s ../../../../bin/kraftd "$share/kraftd/launcher/bin/java"
cp -R "$files/share/man" "$files/share/bash-completion" "$files/share/fish" "$share"
cp -R "$files/share/zsh/site-functions" "$share/zsh/vendor-completions"
cp -R "$files/config" "$docs/examples"
cp -R "$files"/examples/* "$docs/examples"
cp -R "$files/charts" "$docs"
cp "$files"/docs/*.png "$files"/docs/*.svg "$docs"
for page in "$files"/*.md "$files"/docs/*.md "$files"/tests/*.md; do
    sed -E 's#\]\((\.\./|docs/|tests/)+#](#g; s#\]\(LICENSE\)#](copyright)#' "$page" >"$docs/${page##*/}"
done
sed -i 's|manual: docs/|manual: /usr/share/doc/kraftd/|' "$docs/examples/prometheus/alerts.yml"
install -m 644 scripts/deb/copyright "$docs"
cp -R "$files/NOTICE" "$files/licenses" "$docs"
cat >"$docs/changelog.Debian" <<END
kraftd ($version) unstable; urgency=medium

  * Package of kraftd $2.

 -- $maintainer  $(date -R -u -d "@${SOURCE_DATE_EPOCH:-$(date +%s)}")
END
gzip -9n "$docs/changelog.Debian" "$share"/man/man1/*

size_kib=$(du -sk --apparent-size "$root" | cut -f 1)
mkdir "$root/DEBIAN"
install scripts/deb/postinst scripts/deb/prerm scripts/deb/postrm "$root/DEBIAN"
echo /etc/kraftd/controller.properties >"$root/DEBIAN/conffiles"
(cd "$root" && find lib usr -type f | sort | xargs md5sum >DEBIAN/md5sums)
cat >"$root/DEBIAN/control" <<END
Package: kraftd
Version: $version
Architecture: $architecture
Maintainer: $maintainer
Installed-Size: $size_kib
Depends: adduser
Section: net
Priority: optional
Description: controller for Apache Kafka clusters
 kraftd stores the metadata of a Kafka cluster and elects the leaders of its
 partitions. It replaces the Java processes that Kafka runs with
 process.roles=controller. The brokers stay Java Kafka, unmodified.
END
deb=$4/kraftd_${version}_$architecture.deb
dpkg-deb --root-owner-group -Zxz --build "$root" "$deb" >/dev/null
echo "$deb ($(du -h "$deb" | cut -f 1)): apt install ./$deb"
