# Up to 0.8.0, the manager's image was cotal:local in every project. This gives it the project's own name. It needs rollout.sh.
adopt_manager_image() {
  [ "$project" != cotal ] && [ -z "$(image_id broker "$project:local")" ] || return 0
  [ "$(manager_image)" = "$project:local" ] || return 0
  for id in $(containers_on broker manager | head -n 1); do
    if docker tag "$(docker inspect --format '{{.Image}}' "$id")" "$project:local" 2>/dev/null; then return 0; fi
  done
  # Another project may have built that image since.
  if own_build=$(build_of "$(core_image)") && [ "$(build_of cotal:local)" = "$own_build" ]; then
    docker tag cotal:local "$project:local"
  fi
}

# Prints the digest of an image's source, or `none` for a version without one. Fails if the image is missing.
build_of() { docker run --rm --pull never --network none "$1" sh -c 'cat .cotal-build || echo none' 2>/dev/null; }
