# Checks the form of an image archive, as `docker load` does. It needs no engine. The argument is the archive.
refuse() {
    echo "$image: $1" >&2
    exit 1
}
image=$1
manifest=$(tar -xOf "$image" manifest.json)
config=$(echo "$manifest" | sed 's/.*"Config": "\([^"]*\)".*/\1/')
layer=$(echo "$manifest" | sed 's/.*"Layers": \["\([^"]*\)"\].*/\1/')
digest=$(tar -xOf "$image" "$layer" | sha256sum | cut -d ' ' -f 1)
tar -xOf "$image" "$config" | grep -q "\"sha256:$digest\"" || refuse "its configuration names another layer"
tar -xOf "$image" "$config" | grep -q '"User": "[0-9]*"' || refuse "its user is not a number"
paths=$(tar -xOf "$image" "$layer" | tar -t | sed 's|/$||')
twice=$(echo "$paths" | sort | uniq -d)
[ -z "$twice" ] || refuse "these paths are in its layer twice: $twice"
for parent in $(echo "$paths" | sed -n 's|/[^/]*$||p' | sort -u); do
    echo "$paths" | grep -qxF "$parent" || refuse "its layer lacks the folder $parent"
done
