(ns jepsen.mynode.namespaces
  "Runs commands on \"nodes\" that are network namespaces of this machine; see bin/local."
  (:require [clojure.java.shell :refer [sh]]
            [jepsen.control.core :as core]))

(defn- run [args input] (apply sh (concat args (when input [:in input]))))

(defrecord Namespace [node]
  core/Remote
  (connect [this {:keys [host]}] (assoc this :node host))
  (disconnect! [this] this)
  (execute! [_ _context {:keys [cmd in] :as action}]
    ; Not `ip netns exec`: what a command mounts would vanish when it ends.
    (merge action (run ["nsenter" (str "--net=/run/netns/" node) "bash" "-c" cmd] in)))
  (upload! [_ _context local-paths remote-path _opts]
    (core/throw-on-nonzero-exit (run (flatten ["cp" local-paths remote-path]) nil)))
  (download! [_ _context remote-paths local-path _opts]
    (core/throw-on-nonzero-exit (run (flatten ["cp" remote-paths local-path]) nil))))

(def remote (->Namespace nil))
