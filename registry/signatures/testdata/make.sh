#!/usr/bin/env bash
# Makes the files of this directory again with cosign 3, crane, curl, jq and openssl, against a registry on 127.0.0.1.
# Contacts no other host. The private keys are discarded.
set -euo pipefail
out=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
cd "$work"

crane registry serve --address 127.0.0.1:0 2>registry.log &
registry=$!
trap 'kill $registry; rm -rf "$work"' EXIT
until port=$(grep -oE 'port [0-9]+' registry.log); do
    kill -0 $registry
    sleep 0.1
done
host=127.0.0.1:${port#port }

# A signing configuration and a trusted root without services keep cosign offline.
export COSIGN_PASSWORD=
cosign signing-config create --out config.json
cosign trusted-root create --out root.json
offline=(--yes --signing-config config.json --trusted-root root.json)

printf %s '{"schemaVersion":2,"mediaType":"application/vnd.oci.image.index.v1+json","manifests":[]}' >"$out/image.json"
hex=$(openssl dgst -sha256 -r "$out/image.json" | cut -d' ' -f1)

# Pushes the image to a repository of its own, so that it gets exactly one signature.
push() {
    curl -fsS -X PUT -H 'Content-Type: application/vnd.oci.image.index.v1+json' --data-binary "@$out/image.json" \
        "http://$host/v2/$1/manifests/latest"
    repository=$host/$1
    image=$repository@sha256:$hex
}

# This registry has no referrers API, so cosign lists the referrers under the tag sha256-<hex>.
save_bundle() {
    referrer=$(crane manifest "$repository:sha256-$hex" | jq -r '.manifests[0].digest')
    crane blob "$repository@$(crane manifest "$repository@$referrer" | jq -r '.layers[0].digest')" >"$out/$1.bundle.json"
}

cosign generate-key-pair --output-key-prefix p256
import() {
    openssl genpkey -quiet -out "$1.pem" "${@:2}"
    cosign import-key-pair --key "$1.pem" --output-key-prefix "$1"
}
import p384 -algorithm EC -pkeyopt ec_paramgen_curve:P-384
import p521 -algorithm EC -pkeyopt ec_paramgen_curve:P-521
import rsa2048 -algorithm RSA -pkeyopt rsa_keygen_bits:2048
import rsa4096 -algorithm RSA -pkeyopt rsa_keygen_bits:4096
import ed25519 -algorithm ED25519

for key in p256 p384 p521 rsa2048 rsa4096 ed25519; do
    cp $key.pub "$out"
    push $key
    # cosign 3.0.4 fails to make a bundle with an Ed25519 key.
    if [ $key != ed25519 ]; then
        cosign sign "${offline[@]}" --key $key.key "$image"
        save_bundle $key
    fi
    cosign sign --yes --key $key.key --new-bundle-format=false --use-signing-config=false --tlog-upload=false "$image"
    crane manifest "$repository:sha256-$hex.sig" | jq '.layers[0]' >layer.json
    crane blob "$repository@$(jq -r .digest layer.json)" >"$out/$key.payload.json"
    jq -j '.annotations["dev.cosignproject.cosign/signature"]' layer.json >"$out/$key.sig"
done

attest() {
    push "$1"
    echo "$3" >predicate.json
    cosign attest "${offline[@]}" --key p256.key --type "$2" --predicate predicate.json "$image"
    save_bundle "$1"
}
attest sbom cyclonedx '{"bomFormat":"CycloneDX","specVersion":"1.6","components":[]}'
attest provenance slsaprovenance1 \
    '{"buildDefinition":{"buildType":"https://example.com/build","externalParameters":{}},"runDetails":{"builder":{"id":"https://example.com/ci"}}}'
cosign sign-blob "${offline[@]}" --key p256.key --bundle "$out/blob.bundle.json" "$out/image.json"
